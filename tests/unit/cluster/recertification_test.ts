// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { Recertification } from "../../../lib/cluster/recertification.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { certifyQemuAuthority, foundAuthority } from "../../../lib/pki/authority.ts";
import { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import { follows, toCredentials } from "../../../lib/pki/credentials.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { pemBlocks } from "../../../lib/pki/pem.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { certifiedQemu, securedHost } from "../pki/support/credentials.ts";

const DAY_MS = 86_400_000;
/** The steps at which virtxd ends: in long tests all, otherwise every third. */
const STRIDE = Deno.env.has("VIRTX_TEST_LONG") ? 1 : 3;

/** The end of virtxd at some step. */
class Crash extends Error {}

interface Host {
  readonly name: string;
  readonly held: CurrentCredentials;
  /** How many requests it still answers before it is away. */
  answers: number;
  /** Whether it runs a version that does not know these requests. */
  isEarlier: boolean;
  /** Whether it has the authority as well. */
  isSigner: boolean;
}

/**
 * The authority of each scene, and the credentials of its hosts. Scenes replace them and change none, so that
 * they are made only once.
 */
let founded: ReturnType<typeof foundCluster> | undefined;

async function foundCluster() {
  const { authority } = await securedHost();
  const qemu = await certifiedQemu(authority);
  const hosts = await Promise.all([1, 2, 3].map(async (number) => {
    const { credentials } = await securedHost({ authority, host: numberedUuid(number) });
    return { ...credentials, qemu };
  }));
  return { authority, hosts };
}

/** A cluster of three hosts, the first of which has the authority. Its files are real. */
class Scene implements AsyncDisposable {
  now = Date.now();
  hasNewcomer = false;
  /** The authority that has signed who has access. */
  signedBy: string | undefined;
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
    readonly dir: TempDir,
    readonly file: AuthorityFile,
    readonly first: Host,
    /** Without those that were removed. */
    readonly others: Host[],
  ) {
    const { rotation } = file;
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

  static async create(): Promise<Scene> {
    const dir = await TempDir.create();
    const file = new AuthorityFile(dir.at("pki"));
    const { authority, hosts: credentials } = await (founded ??= foundCluster());
    await file.write(authority);
    const hosts = credentials.map((each, at): Host => {
      const held = new CurrentCredentials(each);
      return { name: `virt${at + 1}`, held, answers: Infinity, isEarlier: false, isSigner: false };
    });
    const [first, ...others] = hosts;
    assert.ok(first);
    return new Scene(dir, file, first, others);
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

  /** The phase, and the hosts that it waits for. */
  async state(): Promise<string> {
    const { phase, waiting } = await this.#recertification.state();
    return [phase, ...waiting].join("; ");
  }

  /** Starts virtxd of the first host again. What other hosts had begun is done by then. */
  async restart(): Promise<void> {
    await this.#renewals;
    this.crashAt = Infinity;
    this.#recertification = this.#start();
  }

  /** Makes sure that all hosts have certificates of the authority that signs, and trust it alone. */
  async requireDone(): Promise<void> {
    const signing = await this.file.read();
    assert.ok(signing);
    for (const { name, held } of [this.first, ...this.others]) {
      assert.equal(held.current.trusted, signing.certificate, name);
      assert.ok(follows(held.current, signing.certificate), name);
    }
    assert.equal(await this.state(), "none");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dir[Symbol.asyncDispose]();
  }

  #start(): Recertification {
    return new Recertification({
      authority: this.file,
      signer: {
        found: async (cluster) => {
          const authority = await foundAuthority(cluster, this.now);
          return { ...authority, qemu: await certifyQemuAuthority(authority, this.now) };
        },
      },
      credentials: this.first.held,
      others: () =>
        this.others.map(({ name, held, answers, isSigner }) => {
          const peer = { uuid: held.current.host, name, address: "192.0.2.1", port: 8080, prototype: false };
          return { name, peer: answers > 0 ? { ...peer, isSigner } : undefined };
        }),
      hasNewcomer: () => this.hasNewcomer,
      adopt: async ({ name }, authorities) => {
        const host = this.host(name);
        if (host.isEarlier) throw new VirtxError("not_found", "There is no such path");
        host.answers--;
        const renewal = this.#adopt(host, authorities);
        this.#renewals = Promise.allSettled([this.#renewals, renewal]);
        await renewal;
      },
      signAccess: () =>
        this.#between(async () => {
          this.signedBy = (await this.file.read())?.certificate;
        }),
      hasSignedAccess: (authority) => authority === this.signedBy,
      pause: async () => {
        this.pausedBefore.push(await this.state());
        return true;
      },
      clock: () => this.now,
      log: silentLogger,
    });
  }

  /** Renews the certificate of a host as the host itself does. Nobody may be locked out by that. */
  async #adopt({ held }: Host, authorities: string): Promise<void> {
    await this.#between(async () => {
      if (follows(held.current, authorities)) return;
      const signing = await this.file.read();
      assert.ok(signing);
      const trusted = await this.file.rotation.trusted(signing);
      assert.equal(trusted?.hosts, authorities);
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
    for (const { name: here, held: { current: { trusted } } } of hosts) {
      for (const { name: there, held: { current: { certificate } } } of hosts) {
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
  assert.equal(scene.signedBy, after?.certificate);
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
      assert.equal(pemBlocks(scene.host("virt3").held.current.trusted).length, 2);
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
      if (error instanceof Crash) return true;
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
  const { file, first: { held } } = scene;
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
  assert.ok(await scene.advance());
  await scene.requireDone();
  assert.notEqual((await file.read())?.certificate, authority.certificate);
});

Deno.test("nothing is begun while a host cannot take part, or a second one has the authority", async () => {
  await using scene = await Scene.create();
  const host = scene.host("virt2");
  host.isEarlier = true;
  await assert.rejects(scene.begin(true), { code: "conflict", message: /: virt2 runs an earlier version/ });
  Object.assign(host, { isEarlier: false, isSigner: true });
  scene.host("virt3").answers = 1;
  await assert.rejects(scene.begin(true), { code: "conflict", message: /: virt2 has the .* as well/ });
  assert.equal(scene.host("virt3").answers, 1, "it could hear something else from each of them");
  scene.host("virt3").answers = Infinity;
  assert.equal(await scene.file.rotation.read(), undefined);
  host.isSigner = false;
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
