// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { Recertification } from "../../../lib/cluster/recertification.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { certifyQemuAuthority, foundAuthority } from "../../../lib/pki/authority.ts";
import type { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import { trustedDuring } from "../../../lib/pki/authority_rotation.ts";
import { follows, toCredentials } from "../../../lib/pki/credentials.ts";
import { pemBlocks } from "../../../lib/pki/pem.ts";
import { type CaHost, CaHosts } from "../access/support/ca_hosts.ts";
import { securedHost } from "../pki/support/credentials.ts";

const DAY_MS = 86_400_000;
/** The steps at which virtxd ends: in long tests all, otherwise every third. */
const STRIDE = Deno.env.has("VIRTX_TEST_LONG") ? 1 : 3;

/** The end of virtxd at some step. */
class Crash extends Error {}

function isCrash(error: unknown): boolean {
  return error instanceof Crash || (error instanceof Error && isCrash(error.cause));
}

interface Host {
  readonly name: string;
  readonly real: CaHost;
  /** How many requests it still answers before it is away. */
  answers: number;
  /** Whether it runs a version that does not know these requests. */
}

/** A cluster of three hosts, the first of which has the authority. Its files are real. */
class Scene implements AsyncDisposable {
  now = Date.now();
  hasNewcomer = false;
  /** The step at which virtxd ends, if it does. */
  crashAt = Infinity;
  #steps = 0;
  /** Whether an authority has signed a certificate, by both as PEM: most stay when one host gets another. */
  readonly #signed = new Map<string, boolean>();
  /** Settles when no host is renewing its certificate. */
  #renewals: Promise<unknown> = Promise.resolve();
  #recertification: Recertification;
  /** The phases that began after a pause. */
  readonly pausedBefore: string[] = [];

  private constructor(
    readonly all: CaHosts,
    /** The leading holder. */
    public first: Host,
    /** Without those that were removed. */
    readonly others: Host[],
  ) {
    const { ca, file, file: { rotation } } = first.real;
    const change = ca.change.bind(ca);
    ca.change = (...args) => this.#between(() => change(...args));
    const [write, writeRotation, remove] = [
      file.write.bind(file),
      rotation.write.bind(rotation),
      rotation.remove.bind(rotation),
    ];
    file.write = (authority) => this.#between(() => write(authority));
    rotation.write = (next) => this.#between(() => writeRotation(next));
    rotation.remove = () => this.#between(() => remove());
    this.#recertification = this.#start();
  }

  static async create(cluster = CaHosts.create(3)): Promise<Scene> {
    const all = await cluster;
    const [first, ...others] = all.hosts.map((real) => ({
      name: real.name,
      real,
      answers: Infinity,
    }));
    assert.ok(first);
    return new Scene(all, first, others);
  }

  get file(): AuthorityFile {
    return this.first.real.file;
  }

  /** The leader dies for good. The next holder removes it, and takes over. */
  async loseLeader(): Promise<CaHost> {
    await this.#renewals;
    const dead = this.first.real;
    dead.isUp = false;
    this.crashAt = Infinity;
    this.first = this.others.shift() ?? assert.fail();
    await this.first.real.access.revokeHost(dead.uuid, Date.now());
    this.#recertification = this.#start();
    return dead;
  }

  /** Another host by its name. */
  host(name: string): Host {
    const host = this.others.find((other) => other.name === name);
    assert.ok(host);
    return host;
  }

  /** Removes a host, as `virtx host remove` does. */
  remove(name: string): void {
    this.others.splice(this.others.indexOf(this.host(name)), 1);
  }

  async begin(isUrgent: boolean): Promise<void> {
    await this.#recertification.begin(isUrgent);
  }

  async advance(): Promise<boolean> {
    return await this.#recertification.advance((authorities) => this.#adopt(this.first, authorities));
  }

  /** As the daemon does when the leader's certificate is not from the CA that signs. */
  async renewLeader(): Promise<void> {
    await this.#adopt(this.first, this.first.real.ca.state?.signing ?? "");
  }

  /** The phase, and the hosts that it waits for. */
  async state(): Promise<string> {
    const { phase, waiting } = await this.#recertification.state();
    return [phase, ...waiting].join("; ");
  }

  /** Starts virtxd of the first host again. What other hosts had begun is done by then. */
  async restart(): Promise<void> {
    await this.#renewals;
    this.crashAt = Infinity;
    await this.first.real.start();
    await this.first.real.follow();
    this.#recertification = this.#start();
  }

  /** Makes sure that all hosts have certificates of the authority that signs, and trust it alone. */
  async requireDone(): Promise<void> {
    const signing = await this.file.read();
    assert.ok(signing);
    for (const { name, real: { credentials: held } } of [this.first, ...this.others]) {
      assert.equal(held.current.trusted, signing.certificate, name);
      assert.ok(follows(held.current, signing.certificate), name);
    }
    assert.equal(await this.state(), "none");
    assert.ok(this.first.real.access.list.isSignedBy(signing.certificate));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.all[Symbol.asyncDispose]();
  }

  #start(): Recertification {
    return new Recertification({
      ca: this.first.real.ca,
      signer: {
        found: async (cluster) => {
          const authority = await foundAuthority(cluster, this.now);
          return { ...authority, qemu: await certifyQemuAuthority(authority, this.now) };
        },
      },
      credentials: this.first.real.credentials,
      others: () =>
        this.others.map(({ name, real, answers }) => ({
          name,
          peer: answers > 0 ? real.member.peer : undefined,
        })),
      hasNewcomer: () => this.hasNewcomer,
      adopt: async ({ name }, authorities) => {
        const host = this.host(name);
        host.answers--;
        const renewal = this.#adopt(host, authorities);
        this.#renewals = Promise.allSettled([this.#renewals, renewal]);
        await renewal;
      },
      pause: async () => {
        this.pausedBefore.push(await this.state());
        return true;
      },
      clock: () => this.now,
      log: silentLogger,
    });
  }

  /** Renews the certificate of a host as the host itself does. Nobody may be locked out by that. */
  async #adopt({ real, real: { credentials: held } }: Host, authorities: string): Promise<void> {
    await this.#between(async () => {
      await real.follow();
      if (follows(held.current, authorities)) return;
      const { ca } = real.isSigner ? real : this.first.real;
      const signing = await ca.read();
      assert.ok(signing);
      const trusted = trustedDuring(ca.state?.rotation, signing);
      assert.equal(trusted?.hosts ?? signing.certificate, authorities);
      const { keys, credentials } = await securedHost({ authority: signing, host: held.current.host });
      toCredentials(held.current.trusted, credentials.certificate, keys); // else the host would refuse it
      const { qemu } = held.current;
      held.replace({ ...toCredentials(authorities, credentials.certificate, keys), qemu });
    });
    this.#requireTrust();
  }

  /** Makes sure that each host accepts each other one, also those that are away. */
  #requireTrust(): void {
    const hosts = [this.first, ...this.others];
    for (const { name: here, real: { credentials: { current: { trusted } } } } of hosts) {
      for (const { name: there, real: { credentials: { current: { certificate } } } } of hosts) {
        const accepted = pemBlocks(trusted).some((authority) => this.#isSigned(certificate, authority));
        assert.ok(accepted, `${here} does not accept ${there}`);
      }
    }
  }

  #isSigned(certificate: string, authority: string): boolean {
    const both = certificate + authority;
    const known = this.#signed.get(both);
    if (known !== undefined) return known;
    const isSigned = new X509Certificate(certificate).verify(new X509Certificate(authority).publicKey);
    this.#signed.set(both, isSigned);
    return isSigned;
  }

  /** Runs a step between two points at which virtxd may end. */
  async #between(work: () => Promise<void>): Promise<void> {
    if (++this.#steps >= this.crashAt) throw new Crash();
    await work();
    if (++this.#steps >= this.crashAt) throw new Crash();
  }
}

Deno.test("all hosts get certificates of a new authority, and at no time one refuses another", async () => {
  await using scene = await Scene.create();
  const before = await scene.file.read();
  assert.ok(await scene.advance(), "nobody has asked for it");
  await scene.requireDone();
  await scene.begin(true);
  assert.equal(await scene.state(), "trust");
  assert.ok(await scene.advance());
  await scene.requireDone();
  const after = await scene.file.read();
  assert.notEqual(after?.certificate, before?.certificate);
  assert.deepEqual(
    scene.pausedBefore,
    ["renew", "forget"],
    "a migration could begin two phases before its end",
  );
});

Deno.test("clients get a week to learn the new authority, unless it is urgent", async () => {
  for (const isUrgent of [false, true]) {
    await using scene = await Scene.create();
    await scene.begin(false);
    const old = await scene.file.read();
    const isStillOld = async () => {
      assert.ok(await scene.advance());
      assert.equal(await scene.state(), "trust");
      assert.equal((await scene.file.read())?.certificate, old?.certificate);
      assert.equal(pemBlocks(scene.host("virt3").real.credentials.current.trusted).length, 2);
    };
    await isStillOld();
    scene.now += 6 * DAY_MS;
    await scene.begin(false); // does not begin again
    await isStillOld();
    if (isUrgent) await scene.begin(true);
    else scene.now += DAY_MS;
    assert.ok(await scene.advance());
    await scene.requireDone();
  }
});

Deno.test("a host that is away keeps each phase open, and is named, until it is back or was removed", async () => {
  // It answers when the rotation begins, and then once in each phase.
  for (const [answers, phase] of [[1, "trust"], [2, "renew"], [3, "forget"]] as const) {
    for (const isRemoved of [false, true]) {
      await using scene = await Scene.create();
      scene.host("virt3").answers = answers;
      await scene.begin(true);
      for (const _ of ["first", "again"]) {
        assert.equal(await scene.advance(), false);
        assert.equal(await scene.state(), `${phase}; virt3 is unreachable`);
      }
      if (isRemoved) scene.remove("virt3");
      else scene.host("virt3").answers = Infinity;
      assert.ok(await scene.advance());
      await scene.requireDone();
    }
  }
});

Deno.test("virtxd can end at any step, and goes on after its next start", async () => {
  let hasEnded = true;
  for (let at = 1; hasEnded; at += STRIDE) {
    await using scene = await Scene.create();
    scene.crashAt = at;
    hasEnded = await scene.begin(true).then(() => scene.advance()).then(() => false, (error) => {
      if (isCrash(error)) return true;
      throw error;
    });
    await scene.restart();
    await scene.begin(true); // in case that it had not begun
    assert.ok(await scene.advance(), `step ${at}`);
    await scene.requireDone();
    assert.ok(hasEnded || at > 20, `only ${at} steps`);
  }
});

Deno.test("a first host that is restored from a copy of its disk takes up the authority that the others know", async () => {
  await using scene = await Scene.create();
  const { file, first: { real: { credentials: held } } } = scene;
  await scene.begin(false);
  assert.ok(await scene.advance());
  const [authority, rotation, credentials] = [await file.read(), await file.rotation.read(), held.current];
  assert.ok(authority && rotation);
  scene.now += 7 * DAY_MS;
  assert.ok(await scene.advance());
  await scene.requireDone();

  await file.write(authority);
  await file.rotation.write(rotation);
  held.replace(credentials);
  await scene.restart();
  await scene.renewLeader();
  assert.ok(await scene.advance());
  await scene.requireDone();
  assert.notEqual((await file.read())?.certificate, authority.certificate);
});

Deno.test("nothing is begun while a host cannot take part", async () => {
  await using scene = await Scene.create();
  const host = scene.host("virt2");
  host.real.isTooOld = true;
  await assert.rejects(scene.begin(true), { code: "conflict", message: /: virt2 has to be upgraded/ });
  assert.equal(await scene.file.rotation.read(), undefined);
  host.real.isTooOld = false;
  await scene.begin(true);
  scene.hasNewcomer = true;
  assert.equal(await scene.advance(), false);
  assert.equal(await scene.state(), "trust; a host is just joining");
});

Deno.test("only the host with the authority can replace it", async () => {
  await using scene = await Scene.create();
  await Deno.remove(scene.file.path);
  await assert.rejects(scene.begin(true), { code: "unavailable" });
  await assert.rejects(scene.state(), { code: "unavailable" });
});

Deno.test("if the leader dies at any step, the next holder ends up with a CA that it never knew", async () => {
  for (let at = 1, hasEnded = true; hasEnded; at += 2 * STRIDE - 1) {
    await using scene = await Scene.create(CaHosts.shared(3));
    scene.crashAt = at;
    hasEnded = !await scene.begin(true).then(() => scene.advance()).catch((error) =>
      assert.ok(isCrash(error), error)
    );
    const dead = await scene.loseLeader();
    assert.ok(await scene.advance(), `step ${at}`);
    scene.now += 7 * DAY_MS;
    assert.ok(await scene.advance(), `step ${at}`);
    await scene.requireDone();
    const { certificate } = await scene.file.read() ?? assert.fail();
    assert.equal(await dead.ca.has(certificate), false, `step ${at}`);
    assert.ok(await scene.host("virt3").real.ca.has(certificate));

    const list = () => Deno.readTextFile(scene.all.dir.at("vms/.virtxd/access/latest.json"));
    const before = await list();
    await dead.start();
    await assert.rejects(dead.access.allowDevices("*"), /probably removed/);
    await assert.rejects(dead.access.list.sync(), /probably removed/);
    assert.equal(await list(), before);
  }
});

Deno.test("a new CA signs only once all holders have its key, which stays off the storage", async () => {
  await using scene = await Scene.create(CaHosts.shared(2));
  await scene.begin(true);
  scene.first.real.isCutOff = true;
  assert.equal(await scene.advance(), false);
  assert.match(await scene.state(), /^trust; virt2: No reachable holder has sent/);
  assert.doesNotMatch(await Deno.readTextFile(scene.all.dir.at("vms/.virtxd/access/latest.json")), /PRIVATE/);
  scene.first.real.isCutOff = false;
  await scene.file.rotation.remove(); // the only copy
  await scene.advance();
  assert.ok(await scene.advance());
  await scene.requireDone();
});

Deno.test("a rotation that an earlier version has begun goes on", async () => {
  let certificate = "";
  await using scene = await Scene.create(CaHosts.create(2, async ({ file, credentials: { current } }) => {
    const next = { ...await foundAuthority(current.cluster, Date.now()), qemu: "" };
    certificate = next.certificate;
    await file.rotation.write({ next, before: { hosts: current.trusted, qemu: "" }, signsFrom: 0 });
  }));
  assert.ok(await scene.advance());
  await scene.requireDone();
  assert.equal((await scene.file.read())?.certificate, certificate);
});
