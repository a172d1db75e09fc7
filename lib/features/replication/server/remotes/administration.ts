// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes } from "node:crypto";
import type { Mode } from "../../../../model/dry_run.ts";
import { errorDetail, isAway, orFailure, VirtxError } from "../../../../model/error.ts";
import { coded } from "../../../../model/message_codes.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { LABEL, LABEL_RULE } from "../../../../model/placement_rules.ts";
import { pemBlocks } from "../../../../pki/pem.ts";
import type { SecretService } from "../../../../secrets/secret_service.ts";
import { byName } from "../../../../std/by_name.ts";
import { listed } from "../../../../std/listed.ts";
import type * as z from "../../../../wire/zod.ts";
import { receives } from "../../model/roles.ts";
import { CONFIRMATION_MS } from "../../model/settings.ts";
import { isSupported } from "../../model/version_gate.ts";
import { msg, withFields } from "../../../../model/message.ts";
import type * as api from "../../schema/api.ts";
import type { Remote } from "../../schema/objects.ts";
import { Paired, type Pairing } from "../../schema/protocol.ts";
import { filePools, requireOpenPool, type Site } from "../common/site.ts";
import { sha256 } from "../../../../std/sha256.ts";
import { fenceSecret } from "./fences.ts";
import { Link } from "./link.ts";
import { changedSelections } from "./selections.ts";
import {
  apiAddressOf,
  fetchCa,
  fingerprintText,
  isDigestOf,
  tooOldError,
} from "../../../../peers/other_clusters.ts";
import { keySecret, QUESTION_MS, type Remotes } from "./remotes.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

const INVITATION_MS = 3_600_000;
/** How long the list waits for each remote. */
const GLANCE_MS = 4_000;

type Settings = Pick<
  z.DataOf<typeof api.RemoteUpdateOptions>,
  "quota" | "bitrate" | "trashdays" | "acceptsmemory" | "pool" | "host"
>;

/** Pairs this cluster with others, and changes and ends those pairings. */
export class RemoteAdministration {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #visitors: { revokeStale(): Promise<void> };

  constructor(site: Site, remotes: Remotes, visitors: { revokeStale(): Promise<void> }) {
    this.#visitors = visitors;
    this.#site = site;
    this.#remotes = remotes;
  }

  async list(): Promise<z.DataOf<typeof api.RemoteList>> {
    const { remotes, replications, secrets, clock } = this.#site;
    const records = [...(await replications.all()).values()];
    const items = await Promise.all(Array.from((await remotes.all()).values(), async (remote) => {
      const { name, id, host, pool, quota, peer, downUntil = 0, selections = [] } = remote;
      const answer = peer && await this.#remotes.greet(remote, { timeoutMs: GLANCE_MS })
        .then(
          (greeting) => ({
            greeting,
            error: isSupported(greeting.capabilities) ? undefined : tooOldError(msg`it`).detail,
          }),
          (error) => ({ greeting: undefined, error: errorDetail(error) }),
        );
      const error = answer?.error;
      const own = records.filter((record) => record.remote === id);
      const receiving = own.filter(({ role }) => receives(role)).length;
      const hosts = (peer?.hosts ?? []).map(({ uuid, name }) => ({
        name,
        fenced: secrets.stored?.items.some((item) => item.name === fenceSecret(id, uuid)) ?? false,
      }));
      return {
        name,
        state: !peer ? "invited" as const : error ? "unreachable" as const : "online" as const,
        ...withFields("error", error ?? ""),
        address: peer?.address ?? "",
        host,
        pool,
        quota,
        bitrate: remote.bitrate ?? 0,
        share: await this.#remotes.shareOf(remote),
        peershare: answer?.greeting ? answer.greeting.share : peer?.share,
        acceptsmemory: remote.acceptsMemory ?? false,
        trashdays: remote.trashDays ?? 0,
        peertrashdays: answer?.greeting && (answer.greeting.trashDays ?? 0),
        sending: own.length - receiving,
        receiving,
        hosts,
        downuntil: error && downUntil > clock() ? downUntil : 0,
        selections,
      };
    }));
    return { items: items.sort(byName) };
  }

  /** For a remote that exists, the invitation replaces its key once it is accepted. */
  async invite(
    name: string,
    { address, ...settings }: z.DataOf<typeof api.RemoteInviteOptions>,
    mode?: Mode,
  ): Promise<z.DataOf<typeof api.RemoteInvitation>> {
    const { remotes, clock } = this.#site;
    this.#secrets();
    const [authority = ""] = pemBlocks(this.#remotes.greeting.authorities);
    const secret = randomBytes(32).toString("hex");
    const invitation = { digest: sha256(secret), expires: clock() + INVITATION_MS };
    const id = crypto.randomUUID();
    await this.#requireOpenPool(settings);
    const planned = this.#withSettings(name, id, await remotes.of(name), settings);
    const reachable = address ?? this.#addressOf(planned.host, "--address");
    await remotes.change(
      name,
      (now) => ({ ...this.#withSettings(name, id, now, settings), invitation }),
      mode,
    );
    return {
      token: `vxr_${secret}${fingerprintText(authority)}`,
      address: reachable,
      expires: invitation.expires,
    };
  }

  /** Answers the cluster that was invited. It may repeat its request. Needs a holder of the CA. */
  async accept(
    { secret, key, address, cluster, authorities, hosts, capabilities }: z.DataOf<typeof Pairing>,
  ): Promise<z.DataOf<typeof Paired>> {
    const { remotes, credentials, clock, log } = this.#site;
    const keyDigest = sha256(key);
    const isInvited = (remote: Remote | undefined): remote is Remote =>
      isDigestOf(secret, remote?.invitation?.digest) && clock() < (remote?.invitation?.expires ?? 0);
    const refusal = new VirtxError(
      "denied",
      msg`The token is unknown, used or expired; run [virtx remote invite] again`,
    );
    const all = [...(await remotes.all()).values()];
    const accepted = all.find(({ peer }) => peer?.keyDigest === keyDigest);
    if (accepted) return { id: accepted.id, ...this.#remotes.greeting };
    const remote = all.find(isInvited);
    if (remote === undefined) throw refusal;
    if (!isSupported(capabilities)) throw tooOldError(msg`the calling cluster`);
    if (cluster === credentials?.current.cluster) {
      throw new VirtxError("conflict", "A cluster cannot be its own remote; run this in the other one");
    }
    await this.#secrets().set(keySecret(remote.id), {}, key, `remote ${remote.name}`);
    await remotes.change(remote.name, (now) => {
      if (now?.peer?.keyDigest === keyDigest) return now;
      if (!isInvited(now)) throw refusal;
      return { ...now, invitation: undefined, peer: { address, authorities, keyDigest, hosts } };
    });
    log.info("a remote has accepted its invitation", { remote: remote.name, address });
    return { id: remote.id, ...this.#remotes.greeting };
  }

  /** Accepts the invitation of another cluster. Needs a holder of the CA. A dry run contacts nobody. */
  async add(
    name: string,
    { token, address, ownaddress, ...settings }: z.DataOf<typeof api.RemoteAddOptions>,
    by: string,
    { isDryRun }: Mode = {},
  ): Promise<void> {
    const { remotes, credentials } = this.#site;
    const secrets = this.#secrets();
    const old = await remotes.of(name);
    await this.#requireOpenPool(settings);
    const { host } = this.#withSettings(name, "", old, settings);
    const request = {
      ...this.#remotes.greeting,
      secret: token.slice(4, 68),
      key: randomBytes(32).toString("hex"),
      address: ownaddress ?? this.#addressOf(host, "--own-address"),
      cluster: credentials?.current.cluster,
    };
    if (isDryRun) return;
    using link = new Link({ name, address, authorities: await fetchCa(address, token.slice(68)) });
    await link.requireSupportedVersion();
    const { id, authorities, hosts } = await link.call("/pair", request, Paired, {
      timeoutMs: 4 * QUESTION_MS,
    });
    const twin = await this.#remotes.withId(id);
    if (twin && twin.name !== name || old?.peer && old.id !== id) {
      const why = twin ? `it is known here as "${twin.name}"` : "that name belongs to another cluster";
      throw new VirtxError(
        "duplicate",
        `Cannot add remote "${name}": ${why}; get a new invitation, and retry`,
      );
    }
    await secrets.set(keySecret(id), {}, request.key, by);
    const peer = { address, authorities, keyDigest: sha256(request.key), hosts };
    await remotes.change(
      name,
      (now) => ({ ...this.#withSettings(name, id, now, settings), id, invitation: undefined, peer }),
    );
  }

  async update(
    name: string,
    { address, select, deselect, share, ...settings }: z.DataOf<typeof api.RemoteUpdateOptions>,
    mode?: Mode,
  ): Promise<void> {
    const { id } = await this.#remotes.named(name);
    await this.#requireOpenPool(settings);
    if (share && share !== "none") await this.#requireShareable();
    const all = select ? [...(await this.#site.remotes.all(() => undefined)).values()] : [];
    const others = all.filter((remote) => remote.name !== name);
    await this.#site.remotes.change(name, (now) =>
      now && {
        ...this.#withSettings(name, id, now, settings),
        peer: now.peer && { ...now.peer, address: address ?? now.peer.address },
        selections: changedSelections(now, { select, deselect }, others),
        share: share === "none" ? undefined : share ?? now.share,
      }, mode);
    if (share === undefined || mode?.isDryRun) return;
    await this.#visitors.revokeStale();
    // Otherwise the remote learns of it with the next regular greeting.
    await orFailure(this.#remotes.greet(await this.#remotes.named(name), { timeoutMs: GLANCE_MS }));
  }

  async #requireShareable(): Promise<void> {
    if (!await this.#site.apiPorts.isVault?.()) return;
    throw new VirtxError("conflict", "This server is a vault, so no other may have a way into it");
  }

  /** Lets VMs start without the remote's answer for a while. @throws VirtxError conflict: it answers */
  async confirmDown(name: string, mode?: Mode): Promise<void> {
    const { remotes, clock } = this.#site;
    const remote = await this.#remotes.named(name);
    const isDown = await this.#remotes.greet(remote).then(
      () => false,
      (error) => isAway(error) || Promise.reject(error),
    );
    if (!isDown) {
      throw new VirtxError("conflict", `Remote "${name}" answers, so VMs can ask it before they start`);
    }
    await remotes.change(name, (now) => now && { ...now, downUntil: clock() + CONFIRMATION_MS }, mode);
  }

  /** Revokes the remote's key. Needs a holder of the CA. Replicas and the guards of VMs stay. */
  async delete(name: string, force: boolean, mode: Mode = {}): Promise<void> {
    const { remotes, replications, secrets } = this.#site;
    const { spec: remote, flaw } = await remotes.find(name);
    const id = flaw === undefined ? (await this.#remotes.named(name)).id : remote?.id;
    const users = [...(await replications.all()).values()].filter((record) => record.remote === id);
    if (users.length > 0 && !force) {
      const why = `it replicates ${listed(users.map((record) => record.name).map(quoteIfNeeded))}`;
      const advice = coded("force_deletes_remote", msg`run [virtx replica delete], or use --force`);
      throw new VirtxError("conflict", msg`Cannot delete remote "${name}": ${why}; ${advice}`);
    }
    await remotes.change(name, () => undefined, mode);
    if (!mode.isDryRun) await this.#visitors.revokeStale();
    await secrets.stored?.refresh();
    for (const item of secrets.stored?.items ?? []) {
      if (id && item.name.startsWith(keySecret(id))) await this.#secrets().delete(item.name, true, mode);
    }
  }

  #withSettings(
    name: string,
    id: string,
    old: Remote | undefined,
    { quota, bitrate, trashdays, acceptsmemory, pool, host }: Settings,
  ): Remote {
    const { hostUuid, inventory, cluster } = this.#site;
    if (!LABEL.test(name)) throw new VirtxError("invalid", `The name of a remote ${LABEL_RULE}`);
    if (host !== undefined && inventory.host(host) === undefined) {
      throw new VirtxError("no_such_host", `There is no host ${host}`);
    }
    if (host !== undefined && cluster.member(host)?.peer.prototype) {
      throw new VirtxError("conflict", "That host runs openSUSE/virtx, which has no replication");
    }
    const remote = {
      ...old,
      name,
      id: old?.id ?? id,
      host: host ?? old?.host ?? hostUuid,
      quota: quota ?? old?.quota ?? 0,
      bitrate: (bitrate ?? old?.bitrate) || undefined,
      trashDays: (trashdays ?? old?.trashDays) || undefined,
      acceptsMemory: (acceptsmemory ?? old?.acceptsMemory) || undefined,
      pool: pool ?? old?.pool ?? SHARED_ROOT,
    };
    if (pool !== undefined && remote.host === hostUuid && !filePools(this.#site).includes(pool)) {
      throw new VirtxError("no_such_pool", `There is no file pool at ${pool}`);
    }
    return remote;
  }

  /** @throws VirtxError pool_locks_failed: the pool that is chosen for replicas takes no new disks */
  async #requireOpenPool({ pool }: { readonly pool?: string | undefined }): Promise<void> {
    if (pool !== undefined) await requireOpenPool(this.#site, pool);
  }

  #addressOf(host: string, flag: string): string {
    return apiAddressOf(this.#site, host, flag);
  }

  #secrets(): SecretService {
    const { service } = this.#site.secrets;
    if (service) return service;
    throw new VirtxError(
      "unimplemented",
      "Remotes need a secured cluster; see virtx cluster secure, or on a single host virtxd install --web",
    );
  }
}
