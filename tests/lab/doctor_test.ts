// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { defectsOf } from "../../lib/model/engine_defects.ts";
import { versionNumber } from "../../lib/model/version_number.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { powerFailure } from "../../scripts/lab/faults/power.ts";
import { skewedClock } from "../../scripts/lab/faults/clock.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TestLab } from "./support/test_lab.ts";

/** A change of a host, and the doctor's report about it. */
type Provocation = readonly [command: string, said: RegExp];

const PKI = "/var/lib/virtxd/pki";

/** What only changes files. All of them at once, since each is named. */
const FILES: readonly Provocation[] = [
  ["chmod 644 /var/lib/virtxd/serf/keyring.json", /may read the keys in \S+keyring.json -> chmod 600/],
  ["chmod 644 /var/lib/virtxd/serf/rpc.key", /may read the keys in \S+rpc.key/],
  ["chmod 644 /etc/serf/virtxd.json", /may read the keys in \/etc\/serf\/virtxd.json/],
  [`chmod 640 ${PKI}/authority.pem`, /may read the keys in \S+authority.pem/],
  ["chmod 644 /etc/pki/libvirt/private/virtx.pem", /may read the keys in \/etc\/pki\/libvirt/],
  ["chmod 644 /etc/pki/qemu/virtx.pem", /may read the keys in \/etc\/pki\/qemu/],
  ["chmod 777 /usr/local/bin/virtxd", /may change \/usr\/local\/bin\/virtxd, and so become root -> chown/],
  ["chmod 666 /etc/virtxd/virtxd.toml", /may change \/etc\/virtxd\/virtxd.toml/],
  ["chown nobody /etc/systemd/system/virtxd.service", /may change \/etc\/systemd\/system\/virtxd.service/],
  [
    "sed -i '/^WatchdogSec=/d' /etc/systemd/system/virtxd.service",
    /virtxd.service was written by another version of virtxd.* -> virtxd init/,
  ],
  [`echo 'vnc_listen = "0.0.0.0"' >> /etc/libvirt/qemu.conf`, /use the VNC consoles .*has vnc_listen/],
  [`echo 'spice_listen = "::"' >> /etc/libvirt/qemu.conf`, /use the VNC consoles .*has spice_listen/],
  [
    "sed -i 's/^host_uuid/#&/' /etc/libvirt/libvirtd.conf",
    /another UUID at its next start.* -> sed .*host_uuid = "[0-9a-f-]{36}".* \/etc\/libvirt\/libvirtd.conf/,
  ],
  [`echo '{' > /etc/serf/broken.json`, /Serf cannot read \/etc\/serf\/broken.json.* -> correct or remove it/],
  [`echo '{ "encrypt_key": "x" }' > /etc/serf/key.json`, /key.json sets "encrypt_key"/],
  [`echo '{ "bind": "10.9.9.9" }' > /etc/serf/bind.json`, /bind.json sets "bind" to 10.9.9.9/],
  [
    "sed -i 's/^listen = .*/listen = [\"10.9.9.9:8080\"]/' /etc/virtxd/virtxd.toml",
    /listen without this host's/,
  ],
  [
    "sed -i '1i insecure = true' /etc/virtxd/virtxd.toml",
    /insecure = true, which would leave this host open/,
  ],
  [`sed -i '1i serf-rpc = "none"' /etc/virtxd/virtxd.toml`, /serf-rpc = "none", which keeps/],
  [
    "sed -i 's/^serf-key-file = .*/serf-key-file = \"\\/key\"/' /etc/virtxd/virtxd.toml",
    /another serf-key-file/,
  ],
  [
    "sed -i '1i log-lvel = 3' /etc/virtxd/virtxd.toml",
    /there is no setting "log-lvel".*log-level.* -> correct/,
  ],
  ["systemctl disable serf", /serf will not start at the next boot -> systemctl enable serf/],
  ["systemctl disable virtxd", /virtxd will not start at the next boot/],
  ["systemctl disable libvirtd-tls.socket", /libvirtd-tls.socket will not start at the next boot/],
];

/** Faults that hide other faults. Each is repaired afterwards. */
const SERVICES: readonly (readonly [...Provocation, undo: string])[] = [
  [
    "systemctl stop virtxd",
    /virtxd does not answer: .* -> systemctl restart virtxd/,
    // Unlike systemd, the lab does not wait for its start, nor repeat one that the next fault breaks off.
    "systemctl start virtxd && curl --fail --silent --retry 120 --retry-delay 1 --retry-all-errors " +
    "--unix-socket /run/virtxd/virtxd.sock http://localhost/readyz",
  ],
  ["systemctl stop serf", /Serf does not run, .* -> systemctl start serf/, "systemctl start serf"],
  [
    "systemctl stop libvirtd-tls.socket",
    /no VM can migrate to this one -> systemctl stop libvirtd, then/,
    "systemctl start libvirtd-tls.socket",
  ],
  [
    "systemctl stop libvirtd",
    /Cannot connect to libvirt.* -> systemctl start libvirtd/,
    "systemctl start libvirtd",
  ],
  [
    "mount -o remount,ro,bind /vms",
    /Cannot write to \/vms\/ds: .* -> mount/,
    "mount -o remount,rw,bind /vms",
  ],
  [
    "cd /etc/libvirt && cp libvirtd.conf kept && sed -i 's/^host_uuid = \"./&0/' libvirtd.conf",
    /libvirt has the host UUID .* now, but gets .* from \/etc\/libvirt\/libvirtd.conf/,
    "mv /etc/libvirt/kept /etc/libvirt/libvirtd.conf",
  ],
  ["hostname localhost", /needs a unique name/, "hostname virt1"],
  [
    `mv ${PKI}/host.pem ${PKI}/kept && sed 's/A/B/g' ${PKI}/kept > ${PKI}/host.pem && chmod 600 ${PKI}/host.pem`,
    /Cannot use the credentials .* -> run virtx host invite/,
    `mv ${PKI}/kept ${PKI}/host.pem`,
  ],
  [
    `chmod 644 ${PKI}/host.pem`,
    /Users other than root may access \S+host.pem/,
    `chmod 600 ${PKI}/host.pem`,
  ],
];

/** All problems that the doctor finds, one per line. */
async function problemsOf(host: LabHost, env: Readonly<Record<string, string>> = {}): Promise<string> {
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  const { code, stdout, stderr } = await host.run(["env", ...variables, "virtxd", "doctor", "-o", "json"], {
    timeoutMs: 120_000,
  });
  assert.ok(stdout.startsWith("{"), stderr);
  const { problems } = JSON.parse(stdout) as { problems: readonly { what: string; todo?: string }[] };
  assert.equal(code, problems.length === 0 ? 0 : 1, stdout);
  return problems.map(({ what, todo }) => `${what} -> ${todo}`).join("\n");
}

/** The time limit for repeating the doctor. On a busy machine, the services may not answer it in time. */
const PATIENCE_MS = 180_000;

/** Waits until the doctor says something of a host. */
async function tells(
  host: LabHost,
  said: RegExp,
  why: string,
  env?: Readonly<Record<string, string>>,
): Promise<void> {
  let found = "";
  try {
    const ask = async () => said.test(found = await problemsOf(host, env)) || undefined;
    await until(`${said}, as of ${why}`, ask, PATIENCE_MS, 1_000);
  } catch (error) {
    throw new Error(`${error instanceof Error ? error.message : error}; it finds:\n${found}`);
  }
}

async function healthy(host: LabHost): Promise<void> {
  let found = "";
  await until(
    `${host.name} to be in order`,
    async () => (found = await problemsOf(host)) === "" || undefined,
    PATIENCE_MS,
    1_000,
  ).catch(async (error) => {
    const log = await host.exec(["tail", "-n", "20", "/var/log/virtxd.log"]);
    throw new Error(`${error instanceof Error ? error.message : error}; it finds:\n${found}\n${log}`);
  });
}

Deno.test("the doctor finds nothing on a healthy host, and names what is done to it", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, secure: true });
  const [first, second] = [lab.host(1), lab.host(2)];
  const sh = async (command: string) => await first.exec(["sh", "-c", command]);

  await step("a new cluster is in order", async () => {
    for (const host of [first, second]) await healthy(host);
    await until("the doctor to say so", async () => {
      const { code, stdout } = await first.run(["virtxd", "doctor"], { timeoutMs: 120_000 });
      return (code === 0 && /^virt1 and its cluster are healthy\.$/m.test(stdout)) || undefined;
    }, PATIENCE_MS);
  });

  await step("the engines are named with their versions, and their defects are no problems", async () => {
    const { engines, problems } = JSON.parse(await sh("virtxd doctor -o json"));
    const version = /version (\d+\.\d+\.\d+)/.exec(await sh("qemu-img --version"))?.[1] ?? "";
    assert.deepEqual(engines.map(({ engine }: { engine: string }) => engine), ["QEMU", "libvirt", "GnuTLS"]);
    assert.deepEqual(engines[0], {
      engine: "QEMU",
      version,
      defects: defectsOf("QEMU", versionNumber(version)),
      tested: ["qemu_mirror_start"],
    });
    assert.deepEqual(problems, []);
  });

  await step("services and storage", async () => {
    for (const [command, said, undo] of SERVICES) {
      await sh(command);
      await tells(first, said, command);
      await sh(undo);
    }
    await healthy(first);
  });

  await step("the other host, the way to it, and the clock", async () => {
    {
      await using _cut = await partition([first], [second], { port: 16514 });
      await tells(first, /cannot migrate from here to virt2: .*16514.*firewall/, "port 16514");
    }
    {
      await using _cut = await partition([first], [second], { port: 49215 });
      await tells(first, /a firewall drops traffic to its ports 49152 to 49215/, "port 49215");
    }
    await tells(first, /The clock of virt2 is \d+ s behind this one/, "the clock", skewedClock(60_000));
    {
      await using _dark = await powerFailure(lab.lab, second);
      await tells(first, /Host virt2 is degraded: .* -> start virt2/, "the host that is unreachable");
    }
    await healthy(first);
  });

  await step("files, all at once", async () => {
    for (const [command] of FILES) await sh(command);
    const found = await problemsOf(first);
    for (const [command, said] of FILES) assert.match(found, said, command);
  });

  await step("others than root are told to use sudo", async () => {
    const { code, stderr } = await first.run([
      "setpriv",
      "--reuid=65534",
      "--clear-groups",
      "virtxd",
      "doctor",
    ]);
    assert.equal(code, 77, stderr);
    assert.match(stderr, /Only root can do this: use sudo/);
  });
});
