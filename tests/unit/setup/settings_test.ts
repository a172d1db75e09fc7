// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { planSettings, singleHostSettings } from "../../../lib/setup/daemon_settings.ts";
import { foreignSerfSettings, serfSettings } from "../../../lib/setup/serf_settings.ts";
import { planSerfUnit, serfUnit } from "../../../lib/setup/serf_unit.ts";
import { isOutdatedUnit, PACKAGED_UNIT, planUnit, serviceUnit } from "../../../lib/setup/service_unit.ts";
import { run } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";

const ADDRESS = "10.0.0.1";
const LINES = 'listen = ["10.0.0.1:8080"]\nserf-key-file = "/var/lib/virtxd/serf/rpc.key"\n';

const ASKED = { force: false, replaceInsecure: false };
const FORCED = { ...ASKED, force: true };

/** What is wrong, as one text. */
function wrong(
  { problems }: { readonly problems: readonly { readonly what: string; readonly todo?: string }[] },
): string {
  return problems.map(({ what, todo }) => `${what}: ${todo}`).join("\n");
}

Deno.test("virtxd's configuration file is written if there is none, and then stays as it is", () => {
  const { text, problems } = planSettings(undefined, ADDRESS, ASKED);
  assert.ok(text.endsWith(LINES));
  assert.deepEqual(problems, []);
  assert.deepEqual(planSettings(text, ADDRESS, ASKED), { text, problems: [], libvirtUri: "qemu:///system" });
});

Deno.test("lines are added to an administrator's configuration file only with --force", () => {
  const mine = '# mine\nlibvirt-uri = "test:///default"\n';
  assert.match(
    wrong(planSettings(mine, ADDRESS, ASKED)),
    /lacks listen = \["10.0.0.1:8080"\] and serf-key-file.*--force/,
  );
  const forced = planSettings(mine, ADDRESS, FORCED);
  assert.deepEqual(forced, { text: LINES + mine, problems: [], libvirtUri: "test:///default" });
});

Deno.test("settings that contradict a secure cluster are refused, with --force too", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ["insecure = true", /insecure = true, which would leave/],
    ['serf-rpc = "none"', /serf-rpc = "none"/],
    ['serf-key-file = "/etc/key"', /another serf-key-file/],
    ['listen = ["10.0.0.2:8080"]', /listen without this host's address/],
    ["listen = [", /cannot be read/],
  ];
  for (const [line, message] of cases) {
    assert.match(wrong(planSettings(`${line}\n`, ADDRESS, FORCED)), message);
  }
  for (const listen of ["0.0.0.0:8080", "10.0.0.1:80"]) {
    assert.equal(wrong(planSettings(`listen = ["${listen}"]\n`, ADDRESS, FORCED)), "");
  }
});

Deno.test("the setting that lets everybody in is removed on request", () => {
  const insecure = `${LINES}insecure = true\nlog-level = "debug"\n`;
  const { text, problems } = planSettings(insecure, ADDRESS, { ...ASKED, replaceInsecure: true });
  assert.deepEqual([text, problems], [`${LINES}log-level = "debug"\n`, []]);
});

Deno.test("an administrator's settings of Serf stay, unless they contradict ours", async () => {
  await using dir = await TempDir.create();
  const look = async (name: string, settings: unknown) => {
    await Deno.writeTextFile(
      dir.at(name),
      typeof settings === "string" ? settings : JSON.stringify(settings),
    );
    const found = await foreignSerfSettings(ADDRESS, dir.path);
    await Deno.remove(dir.at(name));
    return found;
  };
  assert.deepEqual(await foreignSerfSettings(ADDRESS, dir.at("none")), { nodeName: undefined, problems: [] });
  for (const bind of [ADDRESS, `${ADDRESS}:7946`]) {
    const fine = await look("agent.json", { bind, retry_join: ["10.0.0.2"], node_name: "first" });
    assert.deepEqual(fine, { nodeName: "first", problems: [] });
  }
  assert.match(
    wrong(await look("agent.json", { bind: "10.0.0.9" })),
    /agent.json sets "bind" to 10.0.0.9.*--address 10.0.0.9/,
  );
  assert.match(wrong(await look("agent.json", { encrypt_key: "x" })), /sets "encrypt_key".*remove that line/);
  assert.match(wrong(await look("agent.json", "{")), /Serf cannot read .*agent.json/);
  assert.equal(wrong(await look("virtxd.json", { encrypt_key: "x" })), "");
  assert.equal(wrong(await look("serf.json.example", "{")), "");
});

Deno.test("virtxd makes its unit, and leaves an administrator's alone", async () => {
  await using dir = await TempDir.create();
  const paths = [dir.at("etc"), dir.at("usr")];
  const text = serviceUnit("/opt/virtxd");
  assert.deepEqual(await planUnit("/opt/virtxd", false, paths), { text, problems: [] });
  await Deno.writeTextFile(dir.at("etc"), serviceUnit("/old/virtxd"));
  assert.deepEqual(await planUnit("/opt/virtxd", false, paths), { text, problems: [] });
  assert.match(
    wrong(await planUnit("/root/virtxd", false, paths)),
    /cannot use \/root\/virtxd.*install \/root\/virtxd \/usr\/local\/bin\/virtxd/,
  );
  await Deno.remove(dir.at("etc"));
  await Deno.writeTextFile(dir.at("usr"), "[Service]\nExecStart=/usr/bin/virtxd\n");
  assert.deepEqual(await planUnit("/opt/virtxd", false, paths), { text: undefined, problems: [] });
  await Deno.writeTextFile(
    dir.at("etc"),
    "[Service]\nExecStart=/usr/bin/virtxd --listen 10.0.0.1:8080 --insecure\n",
  );
  assert.match(wrong(await planUnit("/opt/virtxd", false, paths)), /--insecure/);
  assert.deepEqual(await planUnit("/opt/virtxd", true, paths), {
    text: "[Service]\nExecStart=/usr/bin/virtxd --listen 10.0.0.1:8080\n",
    problems: [],
  });
});

Deno.test("the unit of the package is used for the package's executable, and not for another", async () => {
  await using dir = await TempDir.create();
  const paths = [dir.at("etc"), dir.at("usr")];
  await Deno.writeTextFile(dir.at("usr"), PACKAGED_UNIT);
  assert.deepEqual(await planUnit("/usr/bin/virtxd", false, paths), {
    text: undefined,
    isPackaged: true,
    problems: [],
  });
  assert.equal((await planUnit("/opt/virtxd", false, paths)).text, serviceUnit("/opt/virtxd"));
  // A host that was alone has a unit that hides the package's, and starts no Serf.
  await Deno.writeTextFile(dir.at("etc"), serviceUnit("/usr/bin/virtxd", { isAlone: true }));
  assert.equal((await planUnit("/usr/bin/virtxd", false, paths)).text, undefined);
  assert.equal((await planUnit("/opt/virtxd", false, paths)).text, serviceUnit("/opt/virtxd"));
  await Deno.remove(dir.at("usr"));
  assert.equal((await planUnit("/usr/bin/virtxd", false, paths)).text, serviceUnit("/usr/bin/virtxd"));
});

Deno.test("the unit of virtxd allows no memory dumps, because they would have its keys", () => {
  const [, service = ""] = /^\[Service\]\n([^[]*)/m.exec(serviceUnit("/opt/virtxd")) ?? [];
  assert.deepEqual(service.match(/^LimitCORE=.*/gm), ["LimitCORE=0"]);
});

Deno.test("a unit is outdated if another version of virtxd has made it, wherever the program is", () => {
  const unit = serviceUnit("/opt/virtxd");
  const earlier = unit.replace(/^WatchdogSec=.*\n/m, "");
  assert.deepEqual([unit, earlier].map(isOutdatedUnit), [false, true]);
  const own = "[Service]\nExecStart=/opt/virtxd\n";
  assert.deepEqual(["", own].map(isOutdatedUnit), [false, false]);
});

Deno.test("the unit of a single host is as confined as the others, and does not start Serf", () => {
  const member = serviceUnit("/opt/virtxd").split("\n");
  const alone = serviceUnit("/opt/virtxd", { isAlone: true }).split("\n");
  assert.equal(alone.length, member.length);
  assert.deepEqual(alone.filter((line) => !member.includes(line)), [
    "After=network-online.target libvirtd.service virtqemud.service",
    "Wants=network-online.target",
    "ExecStart=/opt/virtxd --serf-rpc none",
  ]);
});

Deno.test("a host with the settings of a cluster is not made a single one", () => {
  for (const line of ['serf-rpc = "127.0.0.1:7373"', 'serf-key-file = "/key"', "insecure = true"]) {
    assert.match(wrong(singleHostSettings(line)), /as on a cluster member/, line);
  }
  for (const text of ["", "insecure = false", 'insecure = true\nserf-rpc = "none"']) {
    assert.deepEqual(singleHostSettings(text).problems, [], text);
  }
  assert.equal(singleHostSettings('libvirt-uri = "test:///default"').libvirtUri, "test:///default");
});

Deno.test("virtxd makes a unit for Serf only where there is no other", async () => {
  await using dir = await TempDir.create();
  const paths = [dir.at("etc"), dir.at("usr")];
  const text = serfUnit("/opt/serf");
  assert.match(text, /^ExecStart=\/opt\/serf agent -config-dir=\/etc\/serf$/m);
  assert.equal(await planSerfUnit("/opt/serf", paths), text);
  await Deno.writeTextFile(dir.at("usr"), "[Service]\nExecStart=/usr/bin/serf agent\n");
  assert.equal(await planSerfUnit("/opt/serf", paths), undefined);
  await Deno.writeTextFile(dir.at("etc"), serfUnit("/old/serf"));
  assert.equal(await planSerfUnit("/opt/serf", paths), text, "it is the one that systemd uses");
});

Deno.test("systemd finds little to which the service is exposed", async () => {
  await using dir = await TempDir.create();
  await Deno.writeTextFile(dir.at("virtxd.service"), serviceUnit("/usr/local/bin/virtxd"));
  const { stdout } = await run([
    "systemd-analyze",
    "security",
    "--offline=yes",
    "--no-pager",
    dir.at("virtxd.service"),
  ]);
  const exposure = /exposure level for virtxd.service: (\d+\.\d)/.exec(stdout)?.[1];
  assert.ok(Number(exposure) <= 3, `${exposure} of 10`);
});

Deno.test("systemd understands every line of the units", async () => {
  await using dir = await TempDir.create();
  for (
    const [name, text] of [["virtxd", serviceUnit("/bin/true")], ["serf", serfUnit("/bin/true")]] as const
  ) {
    const path = dir.at(`${name}.service`);
    await Deno.writeTextFile(path, text);
    const { code, stderr } = await run(["systemd-analyze", "verify", "--man=no", path]);
    const complaints = stderr.split("\n").filter((line) => line.includes(`${name}.service`));
    assert.deepEqual(complaints, []);
    assert.ok(code === 0 || stderr !== "", `${code}`);
  }
});

Deno.test("Serf's settings leave the size of events alone, because serf 0.8.2 does not start with that key", () => {
  assert.equal("user_event_size_limit" in JSON.parse(serfSettings(ADDRESS, [], "key")), false);
});
