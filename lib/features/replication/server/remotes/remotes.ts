// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../../../model/enums.ts";
import { ignoring, orFailure, VirtxError } from "../../../../model/error.ts";
import { isSameData } from "../../../../std/json.ts";
import { RateLimit } from "../../../../std/rate_limit.ts";
import type * as z from "../../../../wire/zod.ts";
import type { Standing } from "../../model/roles.ts";
import { isSupported } from "../../model/version_gate.ts";
import { msg } from "../../../../model/message.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import { Hello, type Question, StandingSchema } from "../../schema/protocol.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import { isDigestOf, tooOldError } from "../../../../peers/other_clusters.ts";
import { RemoteRequests } from "./incoming.ts";
import { type CallOptions, Link } from "./link.ts";
import { Contact } from "./contact.ts";

/** How long a question may take that the remote answers from a record. */
export const QUESTION_MS = 15_000;

/** How long a greeting vouches for the version of a remote that is called. It may be downgraded. */
const VERSION_MS = 60_000;
/** How long a remote's request waits for the greeting that tells its version. */
const CALL_BACK_MS = 4_000;

type Greeting = z.DataOf<typeof Hello>;

/** The name of the cluster secret with a remote's key. */
export function keySecret(id: string): string {
  return `remote:${id}`;
}

/** Knows the other clusters: who is calling, how to reach them, and what they say about a VM. */
export class Remotes implements Disposable {
  readonly contact: Contact = new Contact();
  readonly #site: Site;
  readonly #links = new Map<string, { readonly link: Link; readonly peer: string }>();
  readonly #incoming = new Map<string, RemoteRequests>();
  /** Strangers must not be able to keep the storage busy. */
  readonly #rereads = new RateLimit(5, 1_000);

  constructor(site: Site) {
    this.#site = site;
  }

  [Symbol.dispose](): void {
    for (const { link } of this.#links.values()) link[Symbol.dispose]();
  }

  /** @throws VirtxError not_found */
  async named(name: string): Promise<Remote> {
    const remote = await this.#site.remotes.of(name);
    if (remote) return remote;
    throw new VirtxError("not_found", msg`There is no remote "${name}"; see [virtx remote list]`);
  }

  /** Undefined if it was deleted. */
  async withId(id: string): Promise<Remote | undefined> {
    const { remotes } = this.#site;
    const known = this.#cached(id);
    const current = known && await remotes.of(known.name);
    return current?.id === id ? current : (await remotes.all()).values().find((remote) => remote.id === id);
  }

  /**
   * The remote whose credential this is.
   * @param isOngoing whether the request continues a session, for which the cached remote is recent enough
   * @throws VirtxError unauthenticated; conflict: another host serves it
   */
  async authenticate(credential: string | null, isOngoing: boolean): Promise<Remote> {
    const [id = "", key = ""] = credential?.split(".") ?? [];
    const fits = (remote: Remote | undefined): remote is Remote => isDigestOf(key, remote?.peer?.keyDigest);
    let remote = this.#cached(id);
    if (fits(remote) ? !isOngoing : key !== "" && !this.#rereads.exceeded()) remote = await this.withId(id);
    if (!fits(remote)) throw new VirtxError("unauthenticated", "The key is unknown, or was revoked");
    const { hostUuid, inventory } = this.#site;
    if (remote.host === hostUuid) return remote;
    const host = inventory.host(remote.host)?.def.name ?? remote.host;
    throw new VirtxError(
      "unavailable",
      msg`Its host ${host} serves this remote; see [virtx remote update --address]`,
    );
  }

  /** @throws VirtxError unreachable: it was deleted, or is only invited */
  async link(id: string): Promise<Link> {
    const remote = await this.withId(id);
    if (remote === undefined) throw new VirtxError("unreachable", "its remote was deleted");
    const { name, peer } = remote;
    if (peer === undefined) {
      throw new VirtxError("unreachable", `remote "${name}" has not accepted its invitation`);
    }
    const { address, authorities, keyDigest } = peer;
    const wanted = JSON.stringify([name, address, authorities, keyDigest]);
    const known = this.#links.get(id);
    if (known?.peer === wanted) return known.link;
    await this.#site.secrets.stored?.refresh();
    const key = await this.secret(keySecret(id));
    if (key === undefined || !isDigestOf(key, keyDigest)) {
      throw new VirtxError("unreachable", `the key of remote "${name}" is missing; invite it again`);
    }
    const bitrate = (): number => this.#cached(id)?.bitrate ?? 0;
    const gate = (options: CallOptions): Promise<void> => this.requireSupported(id, options);
    const link = new Link({ name, address, authorities, credential: `${id}.${key}`, bitrate, gate });
    this.#links.get(id)?.link[Symbol.dispose]();
    this.#links.set(id, { link, peer: wanted });
    return link;
  }

  requestsOf({ id }: Remote): RemoteRequests {
    return this.#incoming.getOrInsertComputed(id, () => new RemoteRequests());
  }

  async secret(name: string): Promise<string | undefined> {
    return (await this.#site.secrets.stored?.reveal((items) => items.find((item) => item.name === name)))
      ?.value;
  }

  /** What the other cluster has to know of this one, and keep current. */
  get greeting(): Greeting {
    const { credentials, inventory, cluster } = this.#site;
    const hosts = Array.from(inventory.hosts(), ({ uuid, def: { name } }) => ({ uuid, name }));
    // Hosts of openSUSE/virtx, and old ones that are only remembered, take no part in replication.
    const ofMembers = hosts.flatMap(({ uuid }) => cluster.member(uuid)?.peer.capabilities ?? []).filter(
      isSupported,
    );
    return {
      authorities: credentials?.current.trusted ?? "",
      hosts: hosts.sort((a, b) => a.uuid.localeCompare(b.uuid)),
      capabilities: [...this.#site.capabilities].filter((name) => ofMembers.every((all) => all.has(name))),
    };
  }

  /** That, with what this cluster grants the remote. */
  async greetingFor(remote: Remote | undefined): Promise<Greeting> {
    return { ...this.greeting, trashDays: remote?.trashDays, share: await this.shareOf(remote) };
  }

  /** The role that a remote's users get now. A cluster may have become a vault since it was shared. */
  async shareOf(remote: Remote | undefined): Promise<Remote["share"]> {
    return remote?.share && !await this.#site.apiPorts.isVault?.() ? remote.share : undefined;
  }

  /**
   * Refuses a remote that is older than the previous release. It is asked again each time, so that an upgrade
   * counts at once.
   * @throws VirtxError conflict; as {@link Link.call} does
   */
  async requireSupported(id: string, { timeoutMs = QUESTION_MS, signal }: CallOptions = {}): Promise<void> {
    if (this.contact.isSupported(id, VERSION_MS)) return;
    await this.#askVersion(id, { timeoutMs: Math.min(timeoutMs, QUESTION_MS), signal });
    if (!this.contact.isSupported(id)) throw tooOldError(msg`remote "${this.#cached(id)?.name ?? id}"`);
  }

  /**
   * The same for a remote that calls. Its requests name no version, but it greets this host every minute.
   * @throws VirtxError conflict; unavailable: it has not greeted yet, and cannot be called
   */
  async requireSupportedCaller({ id }: Remote): Promise<void> {
    if (!this.contact.isSupported(id)) await orFailure(this.#askVersion(id, { timeoutMs: CALL_BACK_MS }));
    const verdict = this.contact.isSupported(id);
    if (verdict === false) throw tooOldError(msg`the calling cluster`);
    if (verdict) return;
    throw new VirtxError(
      "unavailable",
      msg`it does not know the caller's version yet; try again in a minute`,
    );
  }

  /** Exchanges greetings, which is how each cluster follows a rotation of the other's CA. */
  async greet(remote: Remote, options: CallOptions = { timeoutMs: QUESTION_MS }): Promise<Greeting> {
    const link = await this.link(remote.id);
    const answer = await link.call("/hello", await this.greetingFor(remote), Hello, options);
    await this.learn(remote, answer);
    await this.#endConfirmation(remote);
    return answer;
  }

  async learn(
    { name, id, peer }: Remote,
    { authorities, hosts, share, capabilities }: Greeting,
  ): Promise<void> {
    this.contact.heard(id, capabilities);
    if (isSameData([authorities, hosts, share], [peer?.authorities, peer?.hosts, peer?.share])) return;
    await this.#site.remotes.change(
      name,
      (now) =>
        now?.id === id && now.peer ? { ...now, peer: { ...now.peer, authorities, hosts, share } } : now,
    );
  }

  /** Does {@link ask} and {@link recordAnswer}. */
  async consult(record: Replication, settles: boolean = false): Promise<Standing> {
    const standing = await this.ask(record, settles);
    await this.recordAnswer(record, standing);
    return standing;
  }

  /** Asks the remote about a VM. It only fails if there is no answer. */
  async ask(record: Replication, settles: boolean = false): Promise<Standing> {
    const { vm, role, generation } = record;
    const question: z.input<typeof Question> = { settles, ...role === "source" && { generation } };
    const link = await this.link(record.remote);
    return await link.call(`/vms/${vm}/standing`, question, StandingSchema, { timeoutMs: QUESTION_MS });
  }

  /** Records that the remote is up, and that a source which learns of a later generation is superseded. */
  async recordAnswer(record: Replication, standing: Standing): Promise<void> {
    await this.#notice(record, standing.generation);
    await this.#endConfirmation(this.#cached(record.remote));
  }

  /** What this cluster tells a remote about a VM. @param generation the remote's, if it is the source */
  async standing(remote: Remote, vm: string, generation?: number): Promise<Standing> {
    const { replications, inventory } = this.#site;
    const record = await replications.of(vm);
    const entry = inventory.vm(vm);
    const presence = { hasVm: entry !== undefined, isRunning: entry?.runstate === Runstate.running };
    if (record?.remote !== remote.id) {
      // A VM that was promoted here and is no longer replicated may be on a host that has not reported yet.
      const { unsure } = this.#site.cluster;
      if (!entry && unsure) throw new VirtxError("inventory_incomplete", unsure);
      return { role: "none", generation: 0, ...presence };
    }
    await this.#notice(record, generation ?? 0).catch(ignoring("storage"));
    return { role: record.role, generation: record.generation, origin: record.origin, ...presence };
  }

  async #askVersion(id: string, options: CallOptions): Promise<void> {
    const link = await this.link(id);
    const { capabilities } = await link.call(
      "/hello",
      await this.greetingFor(await this.withId(id)),
      Hello,
      options,
    );
    this.contact.heard(id, capabilities);
  }

  /** An administrator has vouched for one outage. During the next one, the remote may promote replicas. */
  async #endConfirmation(seen: Remote | undefined): Promise<void> {
    if (seen?.downUntil === undefined) return;
    await this.#site.remotes.change(
      seen.name,
      (now) => now && now.downUntil === seen.downUntil ? { ...now, downUntil: undefined } : now,
    );
  }

  async #notice(record: Replication, generation: number): Promise<void> {
    // After a switchover, Handovers.settle keeps the disks as the replica instead.
    const wasReleased = record.role === "yielded" && record.promise?.point === undefined;
    if (record.role !== "source" && !wasReleased || generation <= record.generation) return;
    if (await replaceRecord(this.#site, record, { role: "superseded", promise: undefined })) {
      this.#site.log.warn("the remote has promoted its replica of a VM", { vm: record.vm, generation });
    }
  }

  #cached(id: string): Remote | undefined {
    return this.#site.remotes.cached.values().find((remote) => remote.id === id);
  }
}
