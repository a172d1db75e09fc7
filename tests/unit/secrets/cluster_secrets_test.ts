// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { tpmCipher } from "../../../lib/secrets/tpm_cipher.ts";
import { TpmStates } from "../../../lib/storage/tpm_states.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { until } from "../../../scripts/lab/until.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { canonicalPortal } from "../../../lib/model/access/secret.ts";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { chapUsage } from "../../../lib/model/access/chap_usage.ts";
import { ChapLogins } from "../../../lib/secrets/chap_logins.ts";
import { ClusterSecrets } from "../../../lib/secrets/cluster_secrets.ts";
import { decrypt } from "../../../lib/secrets/encryption.ts";
import { HostKey } from "../../../lib/secrets/host_key.ts";
import { secretsIn } from "../../../lib/secrets/stored_secrets.ts";
import { recordingLogger } from "../../support/api_fixture.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { AccessHosts, CLOSE_MS } from "../access/support/access_hosts.ts";
import { CLUSTER, securedHost } from "../pki/support/credentials.ts";

const PORTAL = "192.0.2.5:3260", TARGET = "iqn.2001-04.org.example:db";
const DISK = { portal: PORTAL, target: TARGET };
const PASSWORD = "canary-password-1";

function eventually(what: string, holds: () => boolean) {
  return until(what, () => holds() || undefined, 60_000);
}

/** Hosts on one storage. A host sends its key to `signer`, as long as there is one. */
async function secretHosts() {
  const hosts = await AccessHosts.create();
  const cluster = { hosts, signer: undefined as ClusterSecrets | undefined, open };
  async function open(number: number, isSigner = false) {
    await using held = new AsyncDisposableStack();
    const uuid = numberedUuid(number), keyFile = hosts.dir.at(`virt${number}/secrets.key`);
    const host = held.use(await hosts.open({ name: `virt${number}`, host: uuid, isSigner }));
    const log = recordingLogger(host.lines);
    const secrets = held.use(
      new ClusterSecrets({
        ...host,
        list: host.access.list,
        authority: { read: () => Promise.resolve(isSigner ? hosts.authority : undefined) },
        keyFile,
        closeMs: CLOSE_MS,
        sendKey: async (key) => {
          if (cluster.signer === undefined) throw new VirtxError("unavailable", "virt1 is not active");
          await cluster.signer.writer.addReader(uuid, key);
        },
        log,
      }),
    );
    if (isSigner) cluster.signer = secrets;
    const inLibvirt = new Map([["of somebody else", "theirs"]]);
    const libvirt = {
      put: ({ usage, value }: { usage: string; value: string }) =>
        Promise.resolve(void inLibvirt.set(usage, value)),
      remove: (usage: string) => Promise.resolve(void inLibvirt.delete(usage)),
      usages: () => Promise.resolve([...inLibvirt.keys()]),
    };
    const chap = held.use(new ChapLogins({ secrets, libvirt, log }));
    const moved = held.move();
    return {
      ...host,
      uuid,
      secrets,
      chap,
      inLibvirt,
      key: new HostKey(keyFile),
      set: (name: string, value: string, to: { portal: string; target?: string } = { portal: PORTAL }) =>
        secrets.writer.set({ name, chap: { ...to, user: name }, changed: 1, by: "local" }, value),
      password: async (peer: { portal: string; target?: string } = DISK) =>
        (await chap.passwordFor(peer))?.password,
      isReader: () => eventually(`virt${number} to be a reader`, () => secrets.readers.has(uuid)),
      async [Symbol.asyncDispose]() {
        if (cluster.signer === secrets) cluster.signer = undefined;
        await moved.disposeAsync();
      },
    };
  }
  return Object.assign(cluster, { [Symbol.asyncDispose]: () => hosts[Symbol.asyncDispose]() });
}

Deno.test("a host that was off has the latest secret, also while the host with the authority is dead", async () => {
  await using cluster = await secretHosts();
  {
    await using one = await cluster.open(1, true);
    {
      await using two = await cluster.open(2);
      await two.access.refresh();
      assert.equal(await two.key.read(), undefined, "a cluster without secrets needs no keys");
      await one.set("san", "first");
      await two.isReader();
    }
    await one.set("san", PASSWORD);
    const stored = await Deno.readTextFile(cluster.hosts.path("latest")) + JSON.stringify(one.lines);
    assert.ok(!stored.includes(PASSWORD));
  }
  await using two = await cluster.open(2); // with a new certificate
  assert.equal(await two.password(), PASSWORD);
});

Deno.test("a new host says why it lacks the secrets, and gets them from an authority that was restored", async () => {
  await using cluster = await secretHosts();
  {
    await using one = await cluster.open(1, true);
    await one.set("san", PASSWORD);
  }
  await using two = await cluster.open(2);
  await two.access.refresh();
  await assert.rejects(two.password(), /cannot decrypt the secret "san": virt1 is not active/);
  await eventually("a report", () => two.health.conditions.some(({ reason }) => reason.includes("secrets")));
  await using three = await cluster.open(3, true); // it has never had a key
  assert.equal(await two.password(), PASSWORD);
  assert.equal(await three.password(), PASSWORD);
  await eventually("the report to end", () => two.health.conditions.length === 0);
});

Deno.test("a secret is for its portal and target alone", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await one.set("db", "of the target", DISK);
  assert.equal(await one.password({ portal: "192.0.2.5", target: TARGET.toUpperCase() }), "of the target");
  assert.equal(await one.password({ portal: PORTAL }), undefined);
  await one.set("san", "of the portal");
  assert.equal(await one.password(), "of the target");
  assert.equal(await one.password({ portal: PORTAL, target: `${TARGET}2` }), "of the portal");
  for (const portal of ["192.0.2.5:3261", "192.0.2.50:3260", `evil@${PORTAL}`, `${PORTAL}/${TARGET}`, ""]) {
    assert.equal(await one.password({ portal, target: TARGET }), undefined, portal);
    assert.equal(await one.password({ portal }), undefined, portal);
  }
  await assert.rejects(
    one.set("other", "x", DISK),
    /Cannot set secret "other": the secret "db" is already for/,
  );
  assert.equal(canonicalPortal("[FD00:0::5]"), "[fd00::5]:3260");
  assert.equal(canonicalPortal("san:70000"), undefined);
});

Deno.test("who writes to the storage can neither redirect a secret nor put an earlier one back", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  const latest = cluster.hosts.path("latest");
  await one.set("san", "earlier");
  const earlier = await Deno.readTextFile(latest);
  await one.set("san", PASSWORD);
  const redirected = (await Deno.readTextFile(latest)).replace(PORTAL, "192.0.2.66:3260")
    .replace(/number\\":\d+/, 'number\\":99');
  for (const forged of [earlier, redirected]) {
    await Deno.writeTextFile(latest, forged);
    assert.equal(await one.password({ portal: "192.0.2.66:3260" }), undefined);
    assert.equal(await one.password(), PASSWORD);
  }
});

Deno.test("a removed host cannot decrypt later values, and its key does not count after it has joined again", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await one.set("san", "earlier");
  const stolen = await (async () => {
    await using two = await cluster.open(2);
    await two.isReader();
    await one.access.revokeHost(two.uuid, two.credentials.current.issued);
    return await two.key.read() ?? assert.fail();
  })();
  const opened = () => decrypt(secretsIn(one.access.list.current)?.encrypted, stolen);
  assert.equal((await opened())?.get("san"), "earlier");
  await assert.rejects(one.secrets.writer.addReader(numberedUuid(2), stolen.x), /it was removed/);
  await one.set("san", PASSWORD);
  assert.equal(await opened(), undefined);

  const removed = one.credentials.removed.get(numberedUuid(2)) ?? assert.fail();
  await eventually("a later certificate to be possible", () => Date.now() > removed + 1_000);
  await using two = await cluster.open(2);
  one.credentials.meet(two.credentials.current);
  assert.equal(await two.password(), PASSWORD);
  assert.equal(await opened(), undefined);
});

Deno.test("a new authority keeps the values, and all hosts get new keys", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await using two = await cluster.open(2);
  await one.set("san", PASSWORD);
  await two.isReader();
  const intruder = new HostKey(cluster.hosts.dir.at("intruder.key"));
  await one.secrets.writer.addReader(numberedUuid(66), await intruder.publicFor(""));
  const earlier = await Promise.all([one.key.read(), two.key.read(), intruder.read()]);

  const authority = await foundAuthority(CLUSTER, Date.now());
  for (const { credentials, uuid } of [one, two]) {
    const next = (await securedHost({ authority, host: uuid })).credentials;
    credentials.replace({ ...next, trusted: next.trusted + credentials.current.trusted });
  }
  cluster.hosts.authority = authority;
  await one.access.list.change("Cannot sign", (list) => ({ ...list }));
  await eventually("the intruder to be out", () => !one.secrets.readers.has(numberedUuid(66)));
  assert.deepEqual([await one.password(), await two.password()], [PASSWORD, PASSWORD]);
  for (const key of earlier) {
    assert.equal(
      await decrypt(secretsIn(one.access.list.current)?.encrypted, key ?? assert.fail()),
      undefined,
    );
  }
});

Deno.test("two hosts with the authority that set secrets at once lose none", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await using two = await cluster.open(2, true);
  const all = [one, two, one, two].map((host, at) => ({
    host,
    to: { portal: `san${at}:3260` },
    name: `s${at}`,
  }));
  await Promise.all(all.map(({ host, name, to }) => host.set(name, name, to)));
  for (const { name, to } of all) {
    await until(
      name,
      async () => await one.password(to) === name && await two.password(to) === name || undefined,
      60_000,
    );
  }
});

Deno.test("a key that cannot be used, and a format of a later version, change nothing", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await one.set("san", PASSWORD);
  await assert.rejects(one.secrets.writer.addReader(numberedUuid(2), "A".repeat(43)), /not an X25519 key/);
  assert.equal(await one.password(), PASSWORD);
  await one.access.list.change("", (list) => ({ ...list, secrets: { format: 2 } }));
  await assert.rejects(one.set("san", "x"), /a later version of virtxd/);
  await one.access.allowDevices("600a*");
  assert.deepEqual(one.access.list.current.secrets, { format: 2 });
});

Deno.test("libvirt gets only the secrets that its guests need, and follows when they change", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await one.set("san", "first");
  await one.set("other", "unused", { portal: "other:3260" });
  const usage = chapUsage(DISK);
  assert.deepEqual(await one.chap.provide(DISK), { secret: "san", user: "san", usage });
  assert.deepEqual([...one.inLibvirt.values()], ["theirs", "first"]);
  await one.set("san", "second");
  await eventually("the new value", () => one.inLibvirt.get(usage) === "second");
  await one.secrets.writer.delete("san");
  await eventually("it to be removed", () => !one.inLibvirt.has(usage));
  assert.deepEqual([...one.inLibvirt.values()], ["theirs"]);
  const left = await decrypt(
    secretsIn(one.access.list.current)?.encrypted,
    await one.key.read() ?? assert.fail(),
  );
  assert.deepEqual([...left?.keys() ?? []], ["other"]);
  await one.secrets.writer.delete("other");
  assert.equal(one.access.list.current.secrets, undefined);
});

Deno.test("TPM state on shared storage opens only in its cluster, and for its VM", async () => {
  await using cluster = await secretHosts();
  await using one = await cluster.open(1, true);
  await using two = await cluster.open(2);
  await using shared = await SharedStorage.create();
  const at = (
    name: string,
    secrets?: ClusterSecrets,
    create = () => one.secrets.writer.addTpmKey(),
  ): TpmStates =>
    Object.assign(new TpmStates(shared.tree, name, `${shared.root}/${name}`), {
      cipher: secrets && tpmCipher(secrets, create),
    });
  const tpm = { vm: numberedUuid(7), version: "2.0" } as const, state = new TextEncoder().encode(PASSWORD);
  const root = `${shared.root}/.virtxd/tpm`,
    away = () => Promise.reject(new VirtxError("unavailable", "away"));
  await at("a").install(tpm, state);
  await assert.rejects(at("a", two.secrets, away).publish(tpm), /CA holder must create its key: away/);
  assert.equal(await at("b").read(tpm), undefined);

  await at("a").publish(tpm); // before the cluster was secured
  assert.deepEqual(await at("b", one.secrets).read(tpm), state);
  await at("a", two.secrets).publish(tpm);
  assert.ok(JSON.parse(await Deno.readTextFile(`${root}/${tpm.vm}/1_a_2.0`)).ciphertext);
  await one.secrets.writer.addTpmKey();
  assert.deepEqual(await at("b", one.secrets).read(tpm), state);
  await assert.rejects(at("b").fetch(tpm, "arriving"), /key that this cluster lacks/);
  await Deno.rename(`${root}/${tpm.vm}`, `${root}/${numberedUuid(8)}`);
  await assert.rejects(at("b", one.secrets).read({ ...tpm, vm: numberedUuid(8) }), /is damaged/);
});
