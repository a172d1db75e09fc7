// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { formatJoinToken, newSecret, parseJoinToken } from "../../lib/pki/join_token.ts";
import type { CommandOutput } from "../../scripts/command.ts";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { UNDER_DEAD_PROXIES } from "./support/dead_proxies.ts";
import { TestLab } from "./support/test_lab.ts";

/** Whether there is time for all cases. */
const LONG = Deno.env.has("VIRTX_TEST_LONG");
const TIMEOUT_MS = 240_000;
/** How often a command asks anew, which takes the machine a quarter of a second. */
const ASK_MS = 2_000;
/** A revocation takes effect within 5 s. The rest is for the commands that find out. */
const REVOKED_MS = 10_000;
const INVITATIONS = "/var/lib/virtxd/pki/invitations";

/** Runs a command to its end. */
async function run(host: LabHost, ...argv: readonly string[]): Promise<CommandOutput> {
  return await host.run(argv, { timeoutMs: TIMEOUT_MS });
}

/** Runs a command that must succeed. */
async function must(host: LabHost, ...argv: readonly string[]): Promise<string> {
  return await host.exec(argv, { timeoutMs: TIMEOUT_MS });
}

/**
 * All files that the commands could have changed, with their content; not those that Serf and virtxd update.
 */
async function files(host: LabHost): Promise<string> {
  const places = "/etc/serf /etc/virtxd /etc/systemd /etc/pki /etc/libvirt /usr/local/bin /var/lib/virtxd " +
    "/vms/.virtxd/cluster.json";
  const others =
    "! -name snapshot ! -name access.json ! -name issued.json ! -name storage.json ! -name 'seen-*'";
  const find = `find ${places} -type f -size -100k ${others} -exec sha256sum {} + 2>/dev/null | sort`;
  return await host.exec(["sh", "-c", find]);
}

/** Waits until a host lists so many active ones, and finds nothing wrong with the cluster. */
async function agrees(host: LabHost, hosts: number): Promise<void> {
  await until(
    `${host.name} to list ${hosts} active hosts`,
    async () => {
      const { stdout } = await host.run(["virtx", "host", "list", "--state", "active", "-o", "name"]);
      return stdout.trim().split("\n").length === hosts || undefined;
    },
    120_000,
    ASK_MS,
  );
  await until(
    `${host.name} to find the cluster in order`,
    async () => {
      return (await host.run(["virtx", "cluster", "status"])).code === 0 || undefined;
    },
    120_000,
    ASK_MS,
  );
}

/** Waits until the removal of a holder has outdated the backup, and makes a new one. */
async function backUp(host: LabHost): Promise<void> {
  const isOutdated = async () => /outdated/.test(await must(host, "virtx", "ca", "status")) || undefined;
  await until("the CA to be rotated", isOutdated, TIMEOUT_MS, ASK_MS);
  await host.exec(["virtx", "cluster", "backup", "-"], { stdin: "correct horse battery\n" });
}

Deno.test("three new hosts become a cluster by a command each, and nobody gets in uninvited", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 4, bare: true });
  const [first, second, third, fourth] = [lab.host(1), lab.host(2), lab.host(3), lab.host(4)];
  let invitation: readonly string[] = [];

  await step("an administrator's configuration file stays as it is without --force", async () => {
    const before = await files(first);
    const { code, stderr } = await run(first, "virtxd", "init");
    assert.equal(code, 69, stderr);
    assert.match(stderr, /nothing was changed:\n {2}\/etc\/virtxd\/virtxd.toml lacks listen = .*\n.*--force/);
    assert.equal(await files(first), before);
  });

  await step("a failure of a service returns the host to what it was", async () => {
    await first.exec(["tee", "/etc/serf/own.json"], { stdin: '{ "nonsense": true }' });
    const before = await files(first);
    const { code, stdout, stderr } = await run(first, "virtxd", "init", "--force");
    assert.equal(code, 69, stderr);
    assert.match(stderr, /Serf's agent does not answer: journalctl -u serf/);
    assert.match(stdout, /All changes to this host were rolled back/);
    assert.equal(await files(first), before);
    for (const service of ["serf", "virtxd", "libvirtd-tls.socket"]) {
      assert.notEqual((await run(first, "systemctl", "is-active", service)).code, 0, service);
    }
    await first.exec(["rm", "/etc/serf/own.json"]);
  });

  await step("the first host begins the cluster", async () => {
    invitation = joinCommand(await must(first, "virtxd", "init", "--force"));
    assert.match(await first.exec(["cat", "/etc/virtxd/virtxd.toml"]), /^domain-type = "qemu"$/m);
    assert.equal(await first.exec(["stat", "-c", "%U:%G", "/run/virtxd/virtxd.sock"]), "root:virtx\n");
    await agrees(first, 1);
    const { code, stderr } = await run(first, "virtxd", "leave");
    assert.equal(code, 5);
    assert.match(stderr, /has the cluster CA/);
    await must(first, "virtx", "ca", "set", "virt1"); // several holders: long/ca_holders_test.ts
  });

  await step(
    "another host that begins a cluster on the same storage is told to join, and stays as it is",
    async () => {
      const before = await files(second);
      const { code, stderr } = await run(second, "virtxd", "init", "--force");
      assert.equal(code, 5, stderr);
      assert.match(stderr, /belongs to the cluster that virt1 \(\S+\) created.*virtx host invite/);
      assert.equal(await files(second), before);
    },
  );

  await step("the others join, each by an invitation of its own", async () => {
    await must(second, ...UNDER_DEAD_PROXIES, ...invitation, "--force");
    const [program = "", command = "", token = ""] = joinCommand(
      await must(second, "virtx", "host", "invite"),
    );
    await must(third, program, command, token, "virt2", "--force"); // each member knows who admits hosts
    for (const host of [first, second, third]) await agrees(host, 3);
    assert.match(await must(second, "virtx", "cluster", "verify"), /^3 hosts agree/); // without a token
  });

  await step(
    "from another machine the cluster is used with a token, until any host revokes it",
    async () => {
      const limits = ["--role", "operator", "--vms", "ada*", "--max-disk", "1MiB"];
      const created = await run(third, "virtx", "token", "create", "ada", ...limits);
      const [, fingerprint = ""] = /--fingerprint (\S+)/.exec(created.stderr) ?? [];
      const config = [...UNDER_DEAD_PROXIES, "VIRTX_CONFIG=/var/tmp/virtx/config.toml", "virtxd"];
      const virtx = (...argv: readonly string[]) => run(fourth, ...config, ...argv);
      const login = [...config, "login", "virt2", "--fingerprint", fingerprint];
      const { code, stderr } = await fourth.run(login, { stdin: created.stdout, timeoutMs: TIMEOUT_MS });
      assert.equal(code, 0, stderr);
      for (const { name } of [first, second, third]) {
        const { stdout } = await virtx("host", "list", "-o", "name", "--server", name);
        assert.deepEqual(stdout.trim().split("\n").sort(), ["virt1", "virt2", "virt3"], name);
      }
      assert.match((await virtx("cluster", "verify")).stdout, /^3 hosts agree/);
      const made = await virtx(
        ..."vm create --name adas --memory 64MiB --disk size=1MiB --host virt3".split(" "),
      );
      assert.equal(made.code, 0, made.stderr);
      const other = await virtx(..."vm create --name other --memory 64MiB --disk size=1MiB".split(" "));
      assert.equal(other.code, 77, other.stderr);
      assert.match(other.stderr, /your token is for the VMs with name ada\*/);
      const more = await virtx(..."vm create --name ada2 --memory 64MiB --disk size=1MiB".split(" "));
      assert.equal(more.code, 77, more.stderr);
      assert.match(more.stderr, /Disk quota exceeded: 1 MiB requested, 0 MiB of 1 MiB left/);
      await until("virt1 to hear of the VM, and of who made it", async () => {
        return / create +adas .* ada /.test(await must(first, "virtx", "operation", "list")) || undefined;
      }, TIMEOUT_MS);
      await must(first, "virtx", "vm", "delete", "adas", "--storage", "--yes");

      await must(second, "virtx", "token", "revoke", "ada");
      await Promise.all([first, second, third].map(({ name }) => {
        const isRefused = async () => (await virtx("vm", "list", "--server", name)).code === 77 || undefined;
        return until(`${name} to refuse the token`, isRefused, REVOKED_MS);
      }));
    },
  );

  await step("used, expired, forged and cut-off tokens are refused, and change nothing", async () => {
    const before = await files(fourth);
    const [, , used = "", address = ""] = invitation;
    const [, , expired = ""] = joinCommand(await must(first, "virtxd", "init")); // the others are signed
    await first.exec(["sh", "-c", `sed -i 's/"expiresAt":[0-9]*/"expiresAt":1/' ${INVITATIONS}/*.json`]);
    const { fingerprint } = parseJoinToken(used);
    const forged = formatJoinToken({ fingerprint, secret: newSecret() });
    const foreign = formatJoinToken({ fingerprint: newSecret(), secret: newSecret() });
    const refusals: readonly (readonly [string, RegExp])[] = [
      [used, /has been used by virt2/],
      [expired, /expired/],
      [forged, /not from this cluster/],
      [foreign, /was not issued by the cluster/],
      [used.slice(0, 30), /cut off/],
    ];
    for (const [token, message] of refusals) {
      const { code, stderr } = await run(fourth, "virtxd", "join", token, address, "--force");
      assert.notEqual(code, 0);
      assert.match(stderr, message);
      assert.equal(await files(fourth), before);
    }
  });

  await step(
    "both commands can be repeated on members, which keep all but an outdated service",
    async () => {
      const before = await files(second);
      await second.exec(["sed", "-i", "/^WatchdogSec=/d", "/etc/systemd/system/virtxd.service"]);
      await must(second, ...invitation, "--force");
      assert.equal(await files(second), before);
      const output = await must(first, "virtxd", "init");
      assert.doesNotMatch(output, /^ {2}(wrote|started)/m);
      await agrees(first, 3);
    },
  );

  await step("a host leaves for good, and can join again", async () => {
    await must(
      second,
      ..."virtx vm create --name last --memory 64MiB --host virt3 --disk size=1MiB".split(" "),
    );
    assert.match((await run(third, "virtxd", "leave")).stderr, /There are VMs on this host: last/);
    await must(second, "virtx", "vm", "delete", "last", "--storage", "--yes");
    await must(third, "virtxd", "leave");
    for (const host of [first, second]) await agrees(host, 2);
    await until(
      "virt3 to be forgotten",
      async () => !(await must(second, "virtx", "host", "list")).includes("virt3") || undefined,
      120_000,
      1_000,
    );
    assert.match(await must(third, "virtxd", "doctor"), /virt3 is ready for a cluster/);
    assert.match(await first.exec(["cat", "/etc/virtxd/virtxd.toml"]), /^domain-type = "qemu"$/m);
    const again = joinCommand(await must(first, "virtx", "host", "invite"));
    await must(third, ...again, "--force");
    for (const host of [first, second, third]) await agrees(host, 3);
  });

  await step("a host that was off finds the cluster again, also the first one", async () => {
    await first.crash();
    await lab.lab.boot(first);
    for (const host of [first, second, third]) await agrees(host, 3);
  });

  await step("if the only holder is lost, another takes over its part by a backup", async () => {
    const passphrase = "correct horse battery\n";
    await until( // it has just been started again
      "the first host to know all others",
      async () => (await run(first, "virtx", "cluster", "recertify")).code === 0 || undefined,
      TIMEOUT_MS,
      ASK_MS,
    );
    const backup = await first.exec(["virtx", "cluster", "backup", "-"], { stdin: passphrase });
    assert.ok(!/BEGIN|vxt_/.test(backup));
    await must(first, "virtx", "cluster", "recertify", "--now");
    await until(
      "all hosts to have forgotten the authority that signed at the time of the backup",
      async () =>
        (await run(first, "test", "-e", "/var/lib/virtxd/pki/rotation.json")).code === 1 || undefined,
      TIMEOUT_MS,
      ASK_MS,
    );
    await must(second, "virtx", "token", "create", "ada");
    await first.crash();
    await second.crash(); // alone, the third host must do nothing that the second one would miss
    await third.exec(["tee", "/var/tmp/backup"], { stdin: backup });
    const restore = ["virtxd", "init", "--restore", "/var/tmp/backup"];
    const wrong = await third.run(restore, { stdin: "correct horse\n", timeoutMs: TIMEOUT_MS });
    assert.match(wrong.stderr, /passphrase is wrong/);
    await third.exec(restore, { stdin: passphrase, timeoutMs: TIMEOUT_MS });
    await lab.lab.boot(second);
    await until(
      "the first host to be removed",
      async () => (await run(second, "virtx", "host", "remove", "virt1", "--yes")).code === 0 || undefined,
      120_000,
      1_000,
    );
    const issued = JSON.parse(await third.exec(["cat", "/var/lib/virtxd/pki/issued.json"]));
    const certified = new Set(issued.map(({ host }: { readonly host: string }) => host));
    assert.equal(certified.size, 3, "without its certificate, the first host could not be kept out");
    const invited = await until("virt2 to hear of the new authority", async () => {
      const { code, stdout } = await run(second, "virtx", "host", "invite");
      return code === 0 ? stdout : undefined;
    }, 60_000);
    await must(fourth, ...joinCommand(invited), "--force");
    await backUp(third);
    for (const host of [second, third, fourth]) await agrees(host, 3);
    assert.match(await must(fourth, "virtx", "token", "list"), /ada/);
  });

  await step("a host hands its part over while it runs, and leaves", async () => {
    assert.match((await run(third, "virtxd", "leave")).stderr, /Share it first: virtx ca set/);
    await must(third, "virtx", "ca", "set", "virt2", "virt3");
    await until(
      "virt3 to leave",
      async () => (await run(third, "virtxd", "leave")).code === 0 || undefined, // once it knows the successor
      60_000,
      1_000,
    );
    await backUp(second);
    for (const host of [second, fourth]) await agrees(host, 2);
    await must(third, ...joinCommand(await must(fourth, "virtx", "host", "invite")), "--force");
    for (const host of [second, third, fourth]) await agrees(host, 3);
  });
});

/** The results of the steps of both commands, in their order. */
const STEPS = [
  "/var/lib/virtxd/serf/keyring.json",
  "/var/lib/virtxd/serf/rpc.key",
  "/etc/serf/virtxd.json",
  "/etc/virtxd/virtxd.toml",
  "/etc/systemd/system/virtxd.service",
  "/var/lib/virtxd/pki/host.pem",
  "serf",
  "virtxd",
];

/** Kills a command after each of these steps in turn, and then lets it end. */
async function killAfter(steps: readonly string[], host: LabHost, argv: readonly string[]): Promise<void> {
  for (const step of steps) {
    await using process = await HostProcess.spawn(host, argv, { env: { VIRTX_TEST_STOP_AT: step } });
    await until(`${argv[1]} to get to ${step}`, () => {
      if (process.output.includes("halted at a fault point")) return true;
      if (process.pid === undefined) throw new Error(`It has ended:\n${process.output}`);
      return undefined;
    }, TIMEOUT_MS);
  }
  await must(host, ...argv);
}

Deno.test("init and join can be killed after any step, and repeated", async () => {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [first, second] = [lab.host(1), lab.host(2)];
  const own = ["/var/lib/virtxd/pki/authority.pem", "/vms/.virtxd/cluster.json"];
  // Both carry them out by the same code.
  const half = (rest: number) => STEPS.filter((_, at) => LONG || at % 2 === rest);
  await killAfter([...own, ...half(0)], first, ["virtxd", "init", "--force"]);
  const invitation = joinCommand(await must(first, "virtx", "host", "invite"));
  await killAfter(["admitted", ...half(1)], second, [...invitation, "--force"]);
  for (const host of [first, second]) await agrees(host, 2);
});
