// SPDX-License-Identifier: GPL-2.0-or-later
import "reflect-metadata";
import { X509Crl } from "@peculiar/x509";
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { certifyQemuAuthority } from "../../../lib/pki/authority.ts";
import { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import {
  CredentialStore,
  follows,
  newHostKeys,
  newTlsKey,
  toCredentials,
} from "../../../lib/pki/credentials.ts";
import { pemBlocks } from "../../../lib/pki/pem.ts";
import { requestCertificates, requirePossession } from "../../../lib/pki/proven_request.ts";
import { IssuedCertificates } from "../../../lib/pki/issued_certificates.ts";
import type { CaState } from "../../../lib/pki/ca_state.ts";
import { Signer } from "../../../lib/pki/signer.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { CLUSTER, HOST, securedHost } from "./support/credentials.ts";

const PROGRAM = new URL("../../../main.ts", import.meta.url);
const NAMES = { host: HOST, names: ["virt2"], addresses: ["192.0.2.2"] };

function signerFor(file: AuthorityFile, state?: CaState): Signer {
  return new Signer({
    ca: { read: () => file.read(), state },
    issued: new IssuedCertificates(file.path.slice(0, file.path.lastIndexOf("/")), Date.now),
    worker: () => new Worker(PROGRAM, { type: "module", name: "signer" }),
    clock: Date.now,
  });
}

Deno.test("a Worker certifies hosts with the authority's key, and says why it cannot", async () => {
  await using dir = await TempDir.create();
  const file = new AuthorityFile(dir.at("pki"));
  const signer = signerFor(file);
  const keys = { ...newHostKeys(), qemu: newTlsKey() };
  const request = requestCertificates(NAMES, keys, "test");
  await assert.rejects(signer.certify(request), {
    code: "unavailable",
    message: /no reachable host holds the cluster CA/,
  });

  const { authority } = await securedHost();
  await file.write(authority);
  const [{ certificate, qemu }] = await Promise.all([signer.certify(request), signer.certify(request)]);
  const { host, cluster } = toCredentials(authority.certificate, certificate, keys);
  assert.ok(new X509Certificate(qemu.certificate).verify(new X509Certificate(qemu.trusted).publicKey));
  assert.deepEqual({ host, cluster }, { host: HOST, cluster: CLUSTER });
  await assert.rejects(
    signer.certify({ ...request, tlsKey: request.signingKey }),
    { code: "invalid", message: /Cannot certify a host: / },
  );
});

Deno.test("the certificates of a removed host are revoked, those of others are not", async () => {
  await using dir = await TempDir.create();
  const file = new AuthorityFile(dir.at("pki"));
  await file.write((await securedHost()).authority);
  const signer = signerFor(file);
  const keys = { ...newHostKeys(), qemu: newTlsKey() };
  const certify = async (host: string) => {
    const { certificate, qemu } = await signer.certify(requestCertificates({ ...NAMES, host }, keys, "test"));
    return [certificate, qemu.certificate].map((pem) => new X509Certificate(pem).serialNumber.toLowerCase());
  };
  const [removed, other] = [await certify(HOST), await certify(CLUSTER)];
  const lists = await signer.revoke(({ host }) => host === HOST);
  for (const list of [lists.hosts, lists.qemu]) {
    const serials = new X509Crl(list).entries.map(({ serialNumber }) => serialNumber);
    assert.deepEqual(serials, [...new Set(removed)]); // both certificates have the same
    assert.ok(!serials.some((serial) => other.includes(serial)));
  }
});

Deno.test("while the authority is replaced, hosts and QEMU trust both, and the one that signs comes first", async () => {
  await using dir = await TempDir.create();
  const file = new AuthorityFile(dir.at("pki"));
  const store = new CredentialStore(dir.at("host"));
  const { authority: old } = await securedHost();
  const state: CaState = { mode: "auto", holders: [HOST], former: {}, signing: old.certificate };
  const signer = signerFor(file, state);
  const next = await signer.found(CLUSTER);
  const before = { hosts: old.certificate, qemu: await certifyQemuAuthority(old, Date.now()) };
  state.rotation = { next, before, signsFrom: 0 };
  const keys = { ...newHostKeys(), qemu: newTlsKey() };
  const request = requestCertificates(NAMES, keys, "test");
  const qemuKeys = new Set<string>();
  for (const [signing, other] of [[old, next], [next, old]] as const) {
    await file.write(signing);
    const { certificate, trusted = "", qemu } = await signer.certify(request);
    assert.equal(trusted, signing.certificate + other.certificate);
    const credentials = {
      ...toCredentials(trusted, certificate, keys),
      qemu: { ...qemu, key: keys.qemu },
    };
    assert.ok(follows(credentials, trusted));
    assert.ok(!follows({ ...credentials, trusted: other.certificate }, other.certificate));
    await store.write(credentials);
    assert.deepEqual((await store.read())?.qemu, credentials.qemu);
    const authorities = pemBlocks(qemu.trusted).map((pem) => new X509Certificate(pem));
    const [first] = authorities;
    assert.ok(first && new X509Certificate(qemu.certificate).verify(first.publicKey));
    for (const { publicKey } of authorities) {
      qemuKeys.add(String(publicKey.export({ format: "pem", type: "spki" })));
    }
    assert.equal(authorities.length, 2);
  }
  assert.equal(qemuKeys.size, 2, "QEMU trusts the same two each time");

  state.rotation = { next, signsFrom: 0 };
  const { trusted, qemu } = await signer.certify(request);
  assert.deepEqual([trusted, pemBlocks(qemu.trusted).length], [next.certificate, 1]);
  await file.write(old); // from a backup, for example
  assert.equal(
    (await signer.certify(request)).trusted,
    undefined,
    "the rotation is not one of this authority",
  );
});

Deno.test("a request for a certificate proves that both private keys are there", () => {
  const keys = { ...newHostKeys(), qemu: newTlsKey() };
  const request = requestCertificates(NAMES, keys, "one");
  requirePossession(request, "one");
  const other = requestCertificates(NAMES, { ...newHostKeys(), qemu: newTlsKey() }, "one");
  const changes = [
    { tlsKey: other.tlsKey },
    { signingKey: other.signingKey },
    { qemuKey: other.qemuKey },
    { host: CLUSTER },
    { addresses: ["192.0.2.3"] },
    { proofs: { ...request.proofs, tls: other.proofs.tls } },
    { proofs: { ...request.proofs, signing: "" } },
    { tlsKey: request.signingKey },
    { signingKey: "no key" },
  ];
  for (const change of changes) {
    assert.throws(
      () => requirePossession({ ...request, ...change }, "one"),
      { code: "invalid" },
      JSON.stringify(change),
    );
  }
  assert.throws(() => requirePossession(request, "two"), { code: "invalid" });
});
