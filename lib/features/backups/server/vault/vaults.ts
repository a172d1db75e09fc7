// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Vaults: a server that pulls a cluster's backups, and keeps them out of that cluster's reach.
 *
 * At the source, invitations.ts knows the vaults' keys, exports.ts reads backups for them, and receipts.ts
 * keeps what they report. At the vault, puller.ts schedules a pull.ts, which has arrival.ts write each new
 * backup and holdings.ts choose what to prune. The results are ordinary backups, so verification, drills and
 * restores need nothing of their own. The source is not trusted: see model/vault.ts and internals/vault.md.
 */
import { randomBytes } from "node:crypto";
import type { Mode } from "../../../../model/dry_run.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../../../model/paths.ts";
import { type Keep, keepTotal } from "../../../../model/storage/retention.ts";
import { IncomingRequests } from "../../../../peers/incoming_requests.ts";
import { fetchCa, fingerprintText } from "../../../../peers/other_clusters.ts";
import { pemBlocks } from "../../../../pki/pem.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import { byName } from "../../../../std/by_name.ts";
import { given } from "../../../../std/given.ts";
import { INVITATION_PREFIX, SOURCE_DEFAULTS } from "../../model/vault.ts";
import type {
  AddOptions,
  HeldVmList,
  Source,
  StoredVault,
  UpdateOptions,
  Vault,
} from "../../schema/vaults.ts";
import { discardDraft, draftOf } from "./drafts.ts";
import { BackupExports } from "./exports.ts";
import { Invitations, unsecured } from "./invitations.ts";
import { SourceLink } from "./link.ts";
import { pausesAt } from "./pauses.ts";
import { credentialSecret, Puller, sourceIn } from "./puller.ts";
import { Receipts } from "./receipts.ts";
import type { VaultSite } from "./site.ts";

/** How old the numbers in a list may be. To count them reads every manifest. */
const LISTED_AGE_MS = 5_000;
const SECRET_END = INVITATION_PREFIX.length + 64;

type Settings = NonNullable<StoredVault["source"]>;

/** What administrators do with vaults and sources. */
export class Vaults {
  readonly invitations: Invitations;
  readonly exports: BackupExports;
  readonly puller: Puller;
  readonly receipts: Receipts;
  readonly #site: VaultSite;
  /** By the ID of the vault. */
  readonly #requests = new Map<string, IncomingRequests>();

  constructor(site: VaultSite, receipts: Receipts = new Receipts(site)) {
    this.#site = site;
    this.receipts = receipts;
    this.invitations = new Invitations(site);
    this.exports = new BackupExports({
      store: site.store,
      authorities: () => this.invitations.authorities,
      outOfSight: () => site.backups.outOfSight(),
      pauses: () => pausesAt(site.clock(), site.inventory, site.backupServices.backupJobs.cached.values()),
    });
    this.puller = new Puller(site);
  }

  /** The recent requests of one of this cluster's vaults. */
  requestsOf({ id }: StoredVault): IncomingRequests {
    return this.#requests.getOrInsertComputed(id, () => new IncomingRequests());
  }

  async list(): Promise<readonly Vault[]> {
    const all = [...(await this.#site.vaults.all()).values()].sort(byName);
    return await Array.fromAsync(all, (vault) => {
      const source = sourceIn(vault);
      return source ? this.#describeSource(source) : this.#describeVault(vault);
    });
  }

  /** What a vault holds: as this server sees it, or as the vault has last reported. */
  async vms(name: string): Promise<HeldVmList> {
    const vault = await this.#named(name);
    const source = sourceIn(vault);
    if (source === undefined) return await this.receipts.held(vault);
    return { time: this.#site.clock(), detailed: true, more: false, items: await this.puller.vms(source) };
  }

  /**
   * Accepts the invitation of a source. One that exists keeps its backups and settings, so that a rebuilt
   * cluster goes on where the lost one ended. Needs a holder of the CA. A dry run contacts nobody.
   */
  async add(
    name: string,
    { token, pool: wantedPool, ...options }: AddOptions,
    by: string,
    mode: Mode = {},
  ): Promise<void> {
    const { vaults, store, storage: { room }, backupServices: { secrets }, hostUuid, work, clock } =
      this.#site;
    await onStorage(msg`Cannot add source "${name}"`, async () => {
      if (secrets.service === undefined) throw unsecured();
      const fingerprint = token.slice(SECRET_END);
      if (pemBlocks(this.invitations.authorities).some((own) => fingerprintText(own) === fingerprint)) {
        throw new VirtxError("conflict", msg`a cluster cannot be its own vault; run this on another server`);
      }
      const old = await vaults.of(name);
      const id = old?.id ?? crypto.randomUUID();
      const pool = wantedPool ?? old?.source?.pool ?? SHARED_ROOT;
      await store.plan(id, pool, clock());
      const spareMiB = await room.spareMiB(
        await room.poolOf(`${pool === SHARED_ROOT ? IMAGES_ROOT : pool}/backup`),
      );
      const fresh = { ...SOURCE_DEFAULTS, quota: Math.max(1, spareMiB), added: clock() };
      const edited = (authorities: string) => (now: StoredVault | undefined): StoredVault => {
        if (now && (!now.source || now.id !== id)) {
          throw new VirtxError("duplicate", msg`a vault has that name`);
        }
        // The default retention would otherwise stay beside a shorter one.
        const settings = now?.source ?? { ...fresh, ...options.keep && { keep: {} } };
        const placed = { ...settings, address: options.address, authorities, host: hostUuid, pool };
        return { name, id, source: withSettings(placed, options) };
      };
      await vaults.change(name, edited(""), { ...mode, isDryRun: true });
      if (mode.isDryRun) return;
      const { address } = options;
      const key = randomBytes(32).toString("hex");
      using link = new SourceLink({
        address,
        authorities: await fetchCa(address, fingerprint),
        signal: work.closing,
      });
      const paired = await link.pair({ secret: token.slice(INVITATION_PREFIX.length, SECRET_END), key });
      await secrets.service.set(credentialSecret({ id }), {}, `${paired.id}.${key}`, by);
      await vaults.change(name, edited(paired.authorities), mode);
    });
  }

  async update(name: string, options: UpdateOptions, mode?: Mode): Promise<void> {
    await this.puller.source(name);
    await this.#site.vaults.change(
      name,
      (now) => now?.source ? { ...now, source: withSettings(now.source, options) } : now,
      mode,
    );
  }

  /**
   * Revokes a vault's key, or ends the pulls from a source. No backup is deleted. Needs a holder of the CA.
   */
  async delete(name: string, mode: Mode = {}): Promise<void> {
    const { vaults, store, backupServices: { secrets } } = this.#site;
    const { spec, flaw } = await vaults.find(name);
    const vault = flaw === undefined ? await this.#named(name) : spec;
    const source = sourceIn(vault);
    await vaults.change(name, () => undefined, mode);
    if (mode.isDryRun || vault === undefined) return;
    if (source === undefined) return await this.receipts.forget(vault);
    await this.puller.stop(source);
    await this.puller.takeLeave(source);
    await secrets.service?.delete(credentialSecret(source), true, mode).catch(ignoring("not_found"));
    for (const vm of await store.vms([source.pool])) await discardDraft(store, draftOf(source, vm));
  }

  async #named(name: string): Promise<StoredVault> {
    const vault = await this.#site.vaults.of(name);
    if (vault) return vault;
    throw new VirtxError("not_found", msg`There is no vault or source "${name}"; see [virtx vault list]`);
  }

  async #describeVault(vault: StoredVault): Promise<Vault> {
    const { name, keyDigest, invitation } = vault;
    const { time, items } = await this.receipts.held(vault);
    const error = String(await this.receipts.trouble(vault) ?? "");
    const unpaired = this.#site.clock() < (invitation?.expires ?? 0) ? "invited" : "expired";
    const state = keyDigest === undefined ? unpaired : error ? "failed" : time === 0 ? "waiting" : "ok";
    return {
      name,
      role: "vault",
      state,
      error,
      pulled: time,
      vms: items.length,
      invited: invitation?.expires,
    };
  }

  async #describeSource(source: Source): Promise<Vault> {
    const { name, id: _id, authorities: _authorities, added: _added, ...settings } = source;
    const { error, pulled } = await this.puller.noteOf(source);
    const held = [...(await this.puller.held(source, LISTED_AGE_MS)).values()];
    const isSuspect = held.some(({ alert }) => alert !== "");
    return {
      name,
      role: "source",
      state: isSuspect ? "suspect" : error ? "failed" : pulled === 0 ? "waiting" : "ok",
      error,
      pulled,
      vms: held.filter(({ backups }) => backups > 0).length,
      source: { ...settings, size: held.reduce((sum, { size }) => sum + size, 0) },
    };
  }
}

/** @throws VirtxError invalid */
function withSettings(old: Settings, { keep: changed, ...options }: UpdateOptions): Settings {
  const keep: Keep = { ...old.keep, ...given(changed ?? {}) };
  if (keep.last && keepTotal(keep) === keep.last) {
    throw new VirtxError(
      "invalid",
      msg`a vault must also keep backups by days, weeks, months or years; otherwise a flood of backups could
        push all others out`,
    );
  }
  return { ...old, ...given(options), keep };
}
