// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Admission } from "../../../lib/cluster/admission.ts";
import type { HostMember } from "../../../lib/cluster/members/members.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { requestLateRenewal } from "../../../lib/peers/http_renewal.ts";
import { type Authority, certifyHost, certifyQemu } from "../../../lib/pki/authority.ts";
import { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import { newHostKeys, newTlsKey, toCredentials } from "../../../lib/pki/credentials.ts";
import { Invitations } from "../../../lib/pki/invitations.ts";
import { parseJoinToken } from "../../../lib/pki/join_token.ts";
import { type KeysToCertify, RENEWAL, requestCertificates } from "../../../lib/pki/proven_request.ts";
import { probeOldHosts } from "../../../lib/peers/old_hosts.ts";
import {
  findAuthority,
  joinAddress,
  requestAdmission,
  requireRecentVersion,
} from "../../../lib/setup/join_client.ts";
import { apiFixture } from "../../support/api_fixture.ts";
import { CaHosts } from "../access/support/ca_hosts.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { CLUSTER, HOST, securedHost } from "../pki/support/credentials.ts";

const KEYS = ["gossip-key"];
const NEW = numberedUuid(7);

function newKeys(): KeysToCertify {
  return { ...newHostKeys(), qemu: newTlsKey() };
}

function member(
  uuid: string,
  name: string,
  address: string,
  cstate: HostState = HostState.active,
): HostMember {
  return {
    peer: { uuid, name, address, port: 8080, prototype: false, capabilities: new Set<string>() },
    cstate,
  };
}

/** A secured host that admits others, behind TLS on a port of its own. */
async function withCluster(
  test: (o: {
    readonly admission: Admission;
    readonly port: number;
    readonly all: CaHosts;
    readonly members: HostMember[];
    /** When each host was removed. */
    readonly removed: Map<string, number>;
    readonly sleep: (ms: number) => void;
    /** Has the cluster trust another authority as well, which signs from then on. */
    readonly trust: (authority: Authority) => Promise<void>;
  }) => Promise<void>,
  version: string = PREVIOUS_VERSION,
): Promise<void> {
  await using all = await CaHosts.create(1);
  const { dir, authority } = all, { ca, credentials: held } = all.host(1);
  const { credentials } = await securedHost({ authority });
  const file = new AuthorityFile(dir.at("pki"));
  await file.write(authority);
  const removed = new Map<string, number>();
  let now = Date.now();
  const clock = () => now;
  let { trusted } = credentials;
  const members = [member(HOST, "virt1", "127.0.0.1")];
  const admission = new Admission({
    cluster: { hosts: () => members, member: (uuid) => members.find(({ peer }) => peer.uuid === uuid) },
    self: HOST,
    versionRefusal: () => probeOldHosts(members),
    authority: { read: () => file.read(), renewing: ca.renewing.bind(ca) },
    issuedElsewhere: () => Promise.resolve([]),
    signer: {
      remember: () => Promise.resolve(),
      revoke: () => Promise.reject(new Error("nobody was removed")),
      certify: async (request) => ({
        certificate: await certifyHost(authority, request, now),
        qemu: await certifyQemu(authority, { ...request, tlsKey: request.qemuKey }, now),
      }),
    },
    credentials: {
      isRevoked: ({ host, issued }) => issued <= (removed.get(host) ?? 0),
      isOut: (host) => removed.has(host),
      certificatesOf: (host) => held.certificatesOf(host),
    },
    invitations: new Invitations(ca, dir.at("invitations"), clock),
    trusted: () => trusted,
    serfKeys: () => Promise.resolve(KEYS),
    log: silentLogger,
  });
  const { app } = apiFixture({ admission, version });
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: credentials.certificate, key: credentials.key, onListen() {} },
    (request) => app.fetch(request),
  );
  try {
    await test({
      all,
      admission,
      port: server.addr.port,
      members,
      removed,
      sleep: (ms) => now += ms,
      trust: async (next) => {
        await file.write(next);
        trusted = next.certificate + trusted;
      },
    });
  } finally {
    await server.shutdown();
  }
}

/** Joins as a new host, as far as the network is concerned. */
async function join(
  port: number,
  token: string,
  o: {
    readonly host?: string;
    readonly name?: string;
    readonly address?: string;
    readonly keys?: KeysToCertify;
    readonly earlier?: string;
  } = {},
) {
  const { host = NEW, name = "virt2", address = "127.0.0.2", keys = newKeys(), earlier } = o;
  const at = { hostname: "127.0.0.1", port };
  const { secret: bytes, fingerprint } = parseJoinToken(token);
  const secret = Buffer.from(bytes).toString("hex");
  const { certificate: authority } = await findAuthority(at, fingerprint);
  const certificate = requestCertificates({ host, names: [name], addresses: [address] }, keys, secret);
  const answer = await requestAdmission(at, authority, {
    secret,
    name,
    certificate,
    ...(earlier !== undefined && { earlier }),
  });
  return { ...answer, credentials: toCredentials(answer.trusted, answer.certificate, keys) };
}

Deno.test("an invited host gets what it needs, and can ask again after an answer that was lost", () =>
  withCluster(async ({ admission, port }) => {
    const { token, address } = await admission.invite();
    assert.equal(address, "127.0.0.1");
    const keys = newKeys();
    for (const _ of ["first", "again"]) {
      const { credentials, serfKeys, members } = await join(port, token, { keys });
      assert.deepEqual([credentials.host, credentials.cluster], [NEW, CLUSTER]);
      assert.deepEqual([serfKeys, members], [KEYS, ["127.0.0.1"]]);
    }
    await assert.rejects(join(port, token, { name: "virt3" }), { code: "denied", message: /used by virt2/ });
    // Nor may the same keys get a certificate for another host.
    await assert.rejects(join(port, token, { keys, host: HOST }), {
      code: "denied",
      message: /used by virt2/,
    });
  }));

Deno.test("an expired token and one of another cluster are refused", () =>
  withCluster(async ({ admission, port, sleep }) => {
    const { token } = await admission.invite();
    sleep(16 * 60_000);
    await assert.rejects(join(port, token), { code: "denied", message: /expired 1 min ago/ });
    await withCluster(async (other) => {
      await other.trust((await securedHost()).authority);
      const foreign = (await other.admission.invite()).token;
      await assert.rejects(join(port, foreign), {
        code: "denied",
        message: /not issued by the cluster of 127/,
      });
    });
  }));

Deno.test("a token from before the cluster got a new authority is refused with what helps", () =>
  withCluster(async ({ admission, port, trust }) => {
    const { token } = await admission.invite();
    await trust((await securedHost()).authority);
    await assert.rejects(join(port, token), {
      code: "denied",
      message: /CA has changed .* virtx host invite/,
    });
  }));

Deno.test("a host that cannot be told from a live one is refused, and its token stays valid", () =>
  withCluster(async ({ admission, port, members }) => {
    const { token } = await admission.invite();
    members.push(member(numberedUuid(8), "virt8", "127.0.0.8", HostState.failed));
    const twins = [
      [{ host: HOST }, /"virt1" \(127.0.0.1\) has the same host UUID.*host_uuid = /],
      [{ name: "virt1" }, /same name/],
      [{ address: "127.0.0.1" }, /has the address/],
    ] as const;
    for (const [twin, message] of twins) {
      await assert.rejects(join(port, token, twin), { code: "conflict", message });
    }
    await join(port, token, { host: numberedUuid(8), name: "virt8", address: "127.0.0.8" });
  }));

Deno.test("nobody gets a certificate for the address of another host by writing it differently", () =>
  withCluster(async ({ admission, port, members }) => {
    members.push(member(numberedUuid(8), "virt8", "fd00::8"), member(numberedUuid(9), "virt9", "10.0.0.9"));
    const { token } = await admission.invite();
    await assert.rejects(join(port, token, { address: "fd00::8" }), { code: "conflict" });
    for (const address of ["fd00:0:0:0:0:0:0:8", "FD00::8", "fd00::0008", "::ffff:10.0.0.9", "fe80::1%lo"]) {
      await assert.rejects(join(port, token, { address }), { code: "invalid" }, address);
    }
    await join(port, token, { address: "fd00::7" });
  }));

Deno.test("a host that was just removed gets no certificate that nobody would accept, and its token stays valid", () =>
  withCluster(async ({ admission, port, removed, sleep }) => {
    const { token } = await admission.invite();
    removed.set(NEW, Date.now() + 60_000);
    await assert.rejects(join(port, token), {
      code: "unavailable",
      message: /removed from the cluster just now/,
    });
    sleep(120_000);
    await join(port, token);
  }));

Deno.test("a live host whose certificate has expired joins again, and nobody else in its place", () =>
  withCluster(async ({ admission, port, members, sleep }) => {
    const keys = newKeys();
    const { credentials } = await join(port, (await admission.invite()).token, { keys });
    members.push(member(NEW, "virt2", "127.0.0.2"));
    sleep(40 * 86_400_000);
    const { token } = await admission.invite();
    const earlier = credentials.certificate;
    await assert.rejects(join(port, token, { keys }), { code: "conflict", message: /same host UUID/ });
    await assert.rejects(join(port, token, { earlier }), { code: "conflict" });
    assert.equal((await join(port, token, { keys, earlier })).credentials.host, NEW);
  }));

Deno.test("a live host with a certificate of the earlier authority joins again as well", () =>
  withCluster(async ({ admission, port, members, trust }) => {
    const keys = newKeys();
    const { credentials } = await join(port, (await admission.invite()).token, { keys });
    members.push(member(NEW, "virt2", "127.0.0.2"));
    await trust((await securedHost()).authority);
    const secret = Buffer.from(parseJoinToken((await admission.invite()).token).secret).toString("hex");
    const names = { host: NEW, names: ["virt2"], addresses: ["127.0.0.2"] };
    const certificate = requestCertificates(names, keys, secret);
    const request = { secret, name: "virt2", certificate };
    await assert.rejects(admission.admit(request), { code: "conflict" });
    const { serfKeys } = await admission.admit({ ...request, earlier: credentials.certificate });
    assert.deepEqual(serfKeys, KEYS);
  }));

Deno.test("a member renews its own certificates, and those of nobody else", () =>
  withCluster(async ({ admission, members }) => {
    const keys = newKeys();
    const request = requestCertificates(
      { host: HOST, names: ["virt1"], addresses: ["127.0.0.1"] },
      keys,
      RENEWAL,
    );
    const { certificate, trusted } = await admission.renew(HOST, request);
    assert.equal(toCredentials(trusted, certificate, keys).host, HOST);
    await assert.rejects(admission.renew(NEW, request), { code: "denied" });
    members.push(
      member(NEW, "virt2", "127.0.0.2"),
      member(numberedUuid(8), "virt3", "::3", HostState.failed),
      member(numberedUuid(9), "virt2b.example.org", "127.0.0.9"),
    );
    const taken = [
      { names: [], addresses: ["127.0.0.2"] },
      { names: ["virt2"], addresses: ["127.0.0.1"] },
      { names: ["virt2.example.org"], addresses: ["127.0.0.1"] },
      { names: [], addresses: ["::3"] },
      { names: ["virt2b"], addresses: ["127.0.0.1"] },
    ];
    for (const names of taken) {
      const greedy = requestCertificates({ host: HOST, ...names }, keys, RENEWAL);
      await assert.rejects(admission.renew(HOST, greedy), {
        code: "conflict",
        message: /^"virt[23].*" .* has /,
      });
    }
  }));

Deno.test("guessing tokens is slowed down, while a valid one works", () =>
  withCluster(async ({ admission, port }) => {
    const { token } = await admission.invite();
    const { fingerprint } = parseJoinToken(token);
    const at = { hostname: "127.0.0.1", port };
    const { certificate: authority } = await findAuthority(at, fingerprint);
    const guess = async (n: number) => {
      const secret = n.toString(16).padStart(32, "0");
      const names = { host: NEW, names: [], addresses: ["127.0.0.2"] };
      const certificate = requestCertificates(names, newKeys(), secret);
      return await requestAdmission(at, authority, { secret, name: "x", certificate }).then(
        () => "",
        ({ code }) => code,
      );
    };
    const answers = new Set(await Promise.all(Array.from({ length: 30 }, (_, n) => guess(n))));
    assert.deepEqual(answers, new Set(["denied", "overloaded"]));
    await join(port, token);
  }));

Deno.test("a host that nobody listens at, or that is not secured, is named", async () => {
  const at = joinAddress("127.0.0.1:1");
  await assert.rejects(findAuthority(at, new Uint8Array(16)), {
    code: "unreachable",
    message: /127.0.0.1:1: .*refused/,
  });
  const { app } = apiFixture();
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => app.fetch(request),
  );
  const open = { hostname: "127.0.0.1", port: server.addr.port };
  await assert.rejects(findAuthority(open, new Uint8Array(16)), { code: "unreachable" });
  await server.shutdown();
  assert.deepEqual(joinAddress("[::1]"), { hostname: "::1", port: 8080 });
  assert.deepEqual(joinAddress("virt1"), { hostname: "virt1", port: 8080 });
});

Deno.test("a holder admits nobody while a member may run a virtxd that is too old", () =>
  withCluster(async ({ members, admission }) => {
    const old = member(crypto.randomUUID(), "virt3", "127.0.0.3");
    members.push({ ...old, peer: { ...old.peer, isTooOld: true, version: "0.6.0", closed: true } });
    const secret = Buffer.from(parseJoinToken((await admission.invite()).token).secret).toString("hex");
    const scope = { host: NEW, names: ["virt2"], addresses: ["127.0.0.2"] };
    const request = { secret, name: "virt2", certificate: requestCertificates(scope, newKeys(), secret) };
    await assert.rejects(admission.admit(request), /virtxd is too old on virt3 \(0\.6\.0\)/);
    assert.equal((await admission.openInvitations()).items.length, 1, "the token is not used up");
    members.pop();
    await admission.admit(request);
  }));

Deno.test("a host does not join at one whose virtxd is too old", async () => {
  const ask = (version: string) =>
    withCluster(
      ({ all, port }) => requireRecentVersion({ hostname: "127.0.0.1", port }, all.authority.certificate),
      version,
    );
  await ask(PREVIOUS_VERSION);
  await assert.rejects(ask("0.6.0"), /virtxd 0\.6\.0 is too old.*Upgrade the cluster to 0\.7\.0 first/);
});

Deno.test("an expired certificate is renewed, but only for its own host while that is a member", () =>
  withCluster(async ({ all, port, members, removed }) => {
    const aged = async (days: number, o: Parameters<typeof securedHost>[0] = { authority: all.authority }) =>
      (await securedHost({ host: NEW, now: Date.now() - days * 86_400_000, ...o })).credentials;
    const own = await aged(90), keys = newKeys();
    const holder = {
      ...member(HOST, "virt1", "127.0.0.1").peer,
      port,
      hostPort: 1,
    };
    const renew = (by = own, address = "127.0.0.2") => {
      const request = requestCertificates(
        { host: NEW, names: ["virt2"], addresses: [address] },
        keys,
        RENEWAL,
      );
      return requestLateRenewal({ signers: { others: [holder] } }, request, { ...by, trusted: own.trusted });
    };
    await assert.rejects(renew(), /Serf does not show/);
    const back = member(NEW, "virt2", "127.0.0.2");
    members.push({ ...back, peer: { ...back.peer, expired: own.validUntil } });

    const older = await aged(120);
    const strangers = [
      await aged(90, {}),
      await aged(90, { authority: all.authority, host: HOST }),
      { ...own, privateSigningKey: older.privateSigningKey },
      { ...own, certificate: "nonsense" },
    ];
    for (const stranger of strangers) await assert.rejects(renew(stranger), /not signed by that host/);
    await assert.rejects(renew(older), /a later one/);
    await assert.rejects(renew(await aged(1)), /check the clocks/);
    await assert.rejects(renew(own, "127.0.0.9"), /another address/);
    removed.set(NEW, Date.now() - 86_400_000);
    await assert.rejects(renew(), /was removed from the cluster/);
    removed.clear();

    await renew(); // its answer is lost
    const renewed = toCredentials(own.trusted, (await renew()).certificate, keys);
    assert.ok(renewed.validUntil > Date.now());
    all.host(1).credentials.meet(renewed);
    await assert.rejects(renew(), /a later one/);
  }));
