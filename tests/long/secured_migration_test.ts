// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { knockWithTls } from "../../lib/libvirt/migration/tls_reach.ts";
import { AuthorityFile } from "../../lib/pki/authority_file.ts";
import { certifyHost } from "../../lib/pki/authority.ts";
import { CredentialStore, toCredentials } from "../../lib/pki/credentials.ts";
import { scopeOf } from "../../lib/pki/host_certificate.ts";
import { pemBlocks } from "../../lib/pki/pem.ts";
import { joinCommand, secureCluster } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { publicPem } from "../unit/pki/support/credentials.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { delay } from "../../lib/std/delay.ts";
import { IS_LONG } from "../support/walk_length.ts";

const PKI = "/var/lib/virtxd/pki";
const DAY_MS = 86_400_000;
const TIMEOUT_MS = 240_000;
/** Between the migrations during a rotation of the CA. */
const MIGRATION_PAUSE_MS = IS_LONG ? 0 : 10_000;

Deno.test("VMs move within a secure cluster, whose hosts renew their certificates", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [one, two] = [lab.host(1), lab.host(2)];
  const virtx = async (host: LabHost, ...args: string[]) =>
    await host.exec(["virtx", ...args], { timeoutMs: TIMEOUT_MS });
  await secureCluster([one], silentProgress);
  await virtx(one, "ca", "set", "virt1"); // so that virt2 has to ask for its certificates
  await secureCluster([one, two], silentProgress);
  /** Makes sure that one host has the VM, and that all of them say so. */
  const isOn = async (host: LabHost, running: boolean) => {
    for (const asked of [one, two]) {
      const seen = new RegExp(`^State +${running ? "running" : "poweroff"}\nHost +${host.name}$`, "m");
      await until(`${asked.name} to see the VM on ${host.name}`, async () => {
        const { stdout } = await asked.run(["virtx", "vm", "get", "web1"]);
        return seen.test(stdout) || undefined;
      }, TIMEOUT_MS);
      const guests = await asked.run(["virsh", "list", "--name", "--state-running"]);
      assert.equal(/\w/.test(guests.stdout), running && asked === host);
    }
  };
  await virtx(
    one,
    "vm",
    "create",
    "--name",
    "web1",
    "--host",
    "virt1",
    "--memory",
    "64MiB",
    "--disk",
    "size=16MiB",
  );

  await step("live, both ways, with post-copy and with several connections", async () => {
    await virtx(one, "vm", "start", "web1");
    await isOn(one, true);
    await virtx(two, "vm", "migrate", "web1", "--host", "virt2", "--converge", "postcopy");
    await isOn(two, true);
    const ports = await two.exec(["ss", "--no-header", "--listening", "--numeric", "--tcp"]);
    assert.doesNotMatch(ports, /:59\d\d\s/, "the screen has no port there either");
    await virtx(two, "vm", "migrate", "web1", "--host", "virt1", "--connections", "2");
    await isOn(one, true);
  });

  await step("without power", async () => {
    await virtx(one, "vm", "kill", "-y", "web1");
    await virtx(one, "vm", "migrate", "web1", "--cold", "--host", "virt2");
    await isOn(two, false);
  });

  await step("a host that lacks a certificate asks for new ones, and libvirt uses them", async () => {
    const serial = () => servedSerial(one, two);
    const before = await serial();
    await two.exec(["rm", `${PKI}/qemu.pem`]);
    await two.exec(["systemctl", "restart", "virtxd"]);
    // Not by TLS: libvirtd 9.0 can crash if it reads new certificates during a handshake.
    const isLoaded = async () =>
      /renewed the certificates[^]*libvirt uses the certificates/.test(
        await two.exec(["cat", "/var/log/virtxd.log"]),
      );
    await until("libvirt to have a new certificate", async () => await isLoaded() || undefined, TIMEOUT_MS);
    assert.notEqual(await serial(), before);
    for (const host of [one, two]) await inOrder(host);
    await virtx(two, "vm", "start", "web1");
    await virtx(two, "vm", "migrate", "web1", "--host", "virt1");
    await isOn(one, true);
  });

  await step(
    "the first host renews its certificate also if that has expired while it was off",
    async () => {
      await expire(one, one);
      await until(
        "clients to see a valid certificate",
        async () => {
          const client = `openssl s_client -connect ${one.address}:8080 </dev/null 2>/dev/null`;
          const { code } = await two.run(["sh", "-c", `${client} | openssl x509 -noout -checkend 0`]);
          return code === 0 || undefined;
        },
        TIMEOUT_MS,
        2_000,
      );
      await isOn(one, true);
    },
  );

  await step("a host with an expired certificate older than one it has used has to join again", async () => {
    await expire(one, two);
    const told = await until("the host to tell", async () => {
      const { stdout } = await two.run([
        "curl",
        "-s",
        "--unix-socket",
        "/run/virtxd/virtxd.sock",
        "http://x/readyz",
      ]);
      return /expired on .*virtx host invite/.test(stdout) || undefined;
    }, TIMEOUT_MS);
    assert.ok(told);
    const migrate = ["virtx", "vm", "migrate", "web1", "--host", "virt2"];
    assert.notEqual((await one.run(migrate, { timeoutMs: TIMEOUT_MS })).code, 0);
    await isOnAt(one, "running");
    const join = joinCommand(await virtx(one, "host", "invite"));
    await two.exec(join, { timeoutMs: TIMEOUT_MS });
    await inOrder(one);
    await virtx(one, "vm", "migrate", "web1", "--host", "virt2");
    await isOn(two, true);
  });

  await step(
    "the authority is replaced while a VM runs and moves, and a host that is away is waited for",
    async () => {
      const trusted = async (host: LabHost) =>
        pemBlocks(await Deno.readTextFile(`${host.disk}${PKI}/trusted.pem`));
      const [old] = await trusted(one);
      const status = async (host: LabHost) => (await host.run(["virtx", "cluster", "status"])).stdout;
      await two.exec(["systemctl", "stop", "virtxd"], { timeoutMs: TIMEOUT_MS });
      await virtx(one, "cluster", "recertify", "--now");
      await until(
        "virt2 to be waited for",
        async () =>
          /^CA rotation +distributing the new CA to all hosts.* virt2/m.test(await status(one)) || undefined,
        TIMEOUT_MS,
        2_000,
      );
      assert.equal((await trusted(one)).length, 2);
      assert.deepEqual(await trusted(two), [old]);
      await two.exec(["systemctl", "start", "virtxd"], { timeoutMs: TIMEOUT_MS });

      // Hosts that did not trust each other for a moment would refuse one of these.
      let [here, there] = [two, one];
      const isDone = async () =>
        (await trusted(two)).length === 1 && !(await trusted(two)).includes(old ?? "");
      const dryRun = ["virtx", "vm", "migrate", "web1", "--host", "virt1", "--dry-run"];
      await until(
        "virt2 to answer virt1",
        async () => (await one.run(dryRun)).code === 0 || undefined,
        TIMEOUT_MS,
        1_000,
      );
      for (const began = performance.now(); !await isDone(); [here, there] = [there, here]) {
        assert.ok(performance.now() - began < 3 * TIMEOUT_MS, await status(one));
        await virtx(one, "vm", "migrate", "web1", "--host", there.name);
        await isOn(there, true);
        await delay(MIGRATION_PAUSE_MS);
      }
      await until(
        "nothing to be left to do",
        async () => !/^CA rotation/m.test(await status(two)) || undefined,
        TIMEOUT_MS,
        2_000,
      );
      assert.deepEqual(await trusted(one), await trusted(two));
      await virtx(one, "vm", "migrate", "web1", "--host", there.name);
      await isOn(there, true);
      if (there !== two) await virtx(one, "vm", "migrate", "web1", "--host", "virt2");
      await isOn(two, true);
      await virtx(two, "token", "create", "after"); // the new authority signs who has access
    },
  );

  await step("a host that was removed is refused by libvirt, with all that it had", async () => {
    const credentials = await new CredentialStore(two.disk + PKI).read();
    assert.ok(credentials);
    await knockWithTls(one.address, credentials);
    await two.crash();
    await until(
      "the host to be removed",
      async () => {
        const { code } = await one.run(["virtx", "host", "remove", "-y", "--force", "virt2"]);
        return code === 0 || undefined;
      },
      TIMEOUT_MS,
      2_000,
    );
    await until(
      "libvirt to refuse it",
      async () => {
        return await knockWithTls(one.address, credentials).then(
          () => undefined,
          (error) => /refuses this host's certificate/.test(error.message) || undefined,
        );
      },
      TIMEOUT_MS,
      500,
    );
  });

  await step("Serf gets a new key, which the removed host does not know", async () => {
    const keys = async (host: LabHost): Promise<string[]> =>
      JSON.parse(await Deno.readTextFile(`${host.disk}/var/lib/virtxd/serf/keyring.json`));
    const [known] = await keys(two);
    await until(
      "the old key to be gone",
      // Serf may just be writing the file.
      async () => (await keys(one).catch(() => undefined))?.includes(known ?? "") === false || undefined,
      TIMEOUT_MS,
      500,
    );
    await virtx(one, "cluster", "rekey");
    assert.equal((await keys(one)).length, 1);
  });
});

/** Waits until a host finds nothing wrong with the cluster. */
async function inOrder(host: LabHost): Promise<void> {
  const isInOrder = async () => (await host.run(["virtx", "cluster", "status"])).code === 0 || undefined;
  await until(`${host.name} to find the cluster in order`, isInOrder, TIMEOUT_MS, 2_000);
}

/** The state of the VM in the libvirt of a host. */
async function isOnAt(host: LabHost, state: string): Promise<void> {
  const { stdout } = await host.run(["virsh", "list", "--all"]);
  assert.match(stdout, new RegExp(`${state}$`, "m"));
}

/** The serial number of the certificate that the libvirt of a host shows to another one. */
async function servedSerial(from: LabHost, { address }: LabHost): Promise<string> {
  const pem = `${PKI}/host.pem`;
  const client = `openssl s_client -connect ${address}:16514 -cert ${pem} -key ${pem} </dev/null 2>/dev/null`;
  return await from.exec(["sh", "-c", `${client} | openssl x509 -noout -serial`]);
}

/** Restarts a host's virtxd as if it had been off for 40 days. */
async function expire(signer: LabHost, host: LabHost): Promise<void> {
  await host.exec(["systemctl", "stop", "virtxd"], { timeoutMs: TIMEOUT_MS });
  const authority = await new AuthorityFile(signer.disk + PKI).read();
  const store = new CredentialStore(host.disk + PKI);
  const credentials = await store.read();
  assert.ok(authority && credentials);
  const signing = String(credentials.privateSigningKey.export({ format: "pem", type: "pkcs8" }));
  const keys = { tls: credentials.key, signing };
  const request = {
    ...scopeOf(credentials.certificate),
    host: credentials.host,
    tlsKey: publicPem(keys.tls),
    signingKey: publicPem(keys.signing),
  };
  const certificate = await certifyHost(authority, request, Date.now() - 40 * DAY_MS);
  await store.write(toCredentials(credentials.trusted, certificate, keys));
  await host.exec(["systemctl", "start", "virtxd"], { timeoutMs: TIMEOUT_MS });
}
