// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { leasesIn, withLeases } from "../../domain_xml/devices/leases.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import { isLive } from "../../domain_xml/live/difference.ts";
import { planEdit } from "../../domain_xml/live/plan.ts";
import type { DefinedDomain, LocalDomain } from "../../host/monitor.ts";
import { DomainState } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { type Message, type MessageLike, msg, safe } from "../../model/message.ts";
import { type Guard, GUEST_LEASES_MAX, LOCKSPACE } from "../../model/lease.ts";
import { vmLeaseKey } from "../../model/storage/lease_key.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { FaultHook } from "../../std/fault.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LocalVms } from "../local/local_vms.ts";
import { type OperationControl, unlessCancelled } from "../operations/operation_handle.ts";
import { endUnusedLeases } from "./ended_leases.ts";
import { leaseSetting, planLeases, whyLocksFail, whyLocksMiss } from "./lease_plan.ts";
import type { HaRecords } from "../../registry/ha_records.ts";

/** What libvirt says if sanlock refuses a lease, and if the host is not in the lockspace. */
const REFUSED = /Failed to acquire lock/, OUTSIDE = /no space left on device/i;

/** How long the description of a VM waits for sanlock. */
const GUARD_MS = 1_000;

/** Dependencies of {@link GuestLeases}. */
export interface GuestLeasesOptions {
  readonly hypervisor: Pick<
    Hypervisor,
    | "definitionWithSecrets"
    | "replaceDefinition"
    | "kept"
    | "qemuPid"
    | "destroy"
    | "state"
    | "liveXml"
    | "changeGuest"
  >;
  readonly storage: Pick<Storage, "leases" | "paths" | "pools">;
  readonly vms: Pick<LocalVms, "what" | "refresh">;
  readonly haRecords?: Pick<HaRecords, "isProtected"> | undefined;
  /** Whether some host counts on every VM's having leases, as 0.7.0 and the prototype do. */
  readonly hasOlderHosts?: (() => boolean) | undefined;
  /** See VmWork. */
  readonly work: { requireOpen(what: MessageLike): void; requireStorage(what: MessageLike): Promise<void> };
  readonly log: Logger;
  /** Fault points: `boot.` and `leases_made`, `leases_defined`, `leases_taken`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * Runs guests under their leases. libvirt takes the leases in a definition before the guest executes,
 * releases them while it is paused, and hands them over in a live migration. So two hosts cannot both
 * succeed. This class writes the leases into the definition, names a holder, and checks that libvirt has not
 * ignored them.
 *
 * sanlock kills a guest with leases when /vms is away. So a VM only gets them if it needs them, or has
 * `--lease yes`. QEMU's file locks guard the others.
 */
export class GuestLeases {
  readonly #o: GuestLeasesOptions;

  constructor(options: GuestLeasesOptions) {
    this.#o = options;
  }

  /**
   * Starts a guest, under leases if this host uses them and the VM needs them. Needs the VM's lock.
   * @throws VirtxError lease_held, which names the holder; leases_unavailable; what `start` throws
   */
  async start(domain: DefinedDomain, start: () => Promise<void>, control?: OperationControl): Promise<void> {
    const what = this.#o.vms.what(domain.uuid, "start");
    const keys = await onStorage(msg`Cannot ${what}`, () => this.#prepare(domain, what, control));
    await this.#explained(start, keys, domain, what);
    if (keys.length === 0) return;
    await this.#o.fault?.("boot.leases_taken");
    if (!await this.#isSurelyIgnored(domain)) return;
    await this.#o.hypervisor.destroy(domain.uuid, { graceful: false, name: libvirtName(domain.xml) });
    throw new VirtxError(
      "leases_unavailable",
      msg`Cannot ${what}: libvirt has ignored its leases, so the guest was ended at once; restart libvirt,
        so that it reads lock_manager in /etc/libvirt/qemu.conf`,
    );
  }

  /**
   * Makes sure that no host holds a lease that a start would need.
   * @throws VirtxError lease_held, which names the holder
   */
  async requireFree({ uuid, xml }: DefinedDomain, what: MessageLike): Promise<void> {
    const { storage } = this.#o;
    await onStorage(
      msg`Cannot ${what}`,
      () => storage.leases.requireFree(planLeases(uuid, xml, storage).keys),
    );
  }

  /**
   * Resumes a paused guest, which takes its leases again. Needs the VM's lock.
   * @throws VirtxError as {@link start}
   */
  async resume(domain: DefinedDomain, resume: () => Promise<void>): Promise<void> {
    const { storage: { leases }, vms } = this.#o;
    const { keys, isGuarded } = leasesIn(domain.xml);
    const what = vms.what(domain.uuid, "resume");
    const isLeased = isGuarded && await leases.areUsed();
    if (isLeased) {
      await onStorage(msg`Cannot ${what}`, async () => {
        await leases.requireReady();
        const held = await this.#heldBy(domain);
        if (held === "unknown") {
          const why =
            msg`sanlock does not know its QEMU, which would run without leases; kill it and start it again`;
          throw new VirtxError("conflict", why);
        }
        await leases.create(keys, domain.uuid);
        if (held === 0) await leases.requireFree(keys);
      });
    }
    await this.#explained(resume, isLeased ? keys : [], domain, what);
  }

  /**
   * Gives a guest the leases that it lacks, without a restart. Needs the VM's lock.
   * @returns why only a restart can do that, or undefined if the guest holds them now
   * @throws VirtxError lease_held, which names the holder; leases_unavailable; what libvirt says
   */
  async add(domain: DefinedDomain, { isDryRun }: Mode = {}): Promise<Message | undefined> {
    const { hypervisor, storage, log } = this.#o;
    const { uuid } = domain;
    const held = await this.#heldBy(domain);
    if (held === "unknown") return msg`sanlock does not know its guest, which therefore cannot take a lease`;
    const live = await hypervisor.liveXml(uuid);
    const present = leasesIn(live).keys;
    if (present.includes(vmLeaseKey(uuid)) && !await storage.leases.exists(vmLeaseKey(uuid))) {
      return msg`the file of its lease was removed`;
    }
    // libvirt would take the leases of a paused guest at once, and then fail to resume it.
    const isPaused = async () => (await hypervisor.state(uuid)).state !== DomainState.running;
    const paused = msg`a paused guest cannot take a lease (or resume it, and repeat this)`;
    if (await isPaused()) return paused;
    if (held === 0 && present.length > 0) return msg`its guest has lost its leases`;
    const keys = [...new Set([...present, ...planLeases(uuid, live, storage).keys])];
    const missing = keys.slice(present.length, GUEST_LEASES_MAX - leasesIn(live).foreign);
    if (![...present, ...missing].includes(vmLeaseKey(uuid))) return msg`its guest has no room for a lease`;
    await storage.leases.requireFree(missing);
    if (isDryRun) return undefined;

    await using undo = new AsyncDisposableStack();
    undo.defer(async () => {
      // libvirt cannot resume a guest if the file of one of its leases is missing.
      const kept = leasesIn(await hypervisor.liveXml(uuid)).keys;
      await endUnusedLeases(this.#o, uuid, missing.filter((key) => !kept.includes(key)));
    });
    await storage.leases.create(missing, uuid);
    // The guest comes first, because the definition is taken for the truth about it.
    for (const key of missing) {
      await this.#explained(() => this.#plug(uuid, key, "attach"), [key], domain, msg`take its lease`);
      undo.defer(() =>
        this.#plug(uuid, key, "detach")
          .catch((error) => logFailure(log, "warn", "a guest keeps a lease", error, { vm: uuid, key }))
      );
    }
    if (await isPaused()) return paused;
    const before = await hypervisor.definitionWithSecrets(uuid);
    const defined = leasesIn(before).keys;
    const wanted = planLeases(uuid, before, storage).keys
      .filter((key) => defined.includes(key) || present.includes(key) || missing.includes(key));
    // From here on the definition may name them, even if the call fails.
    undo.move();
    if (wanted.join() !== defined.join()) await this.#define(uuid, before, wanted);
    return undefined;
  }

  /**
   * Makes sure that no host runs a VM that is off here, as far as its lease tells.
   * @param what the operation and the VM, for the message
   * @throws VirtxError lease_held, which names the holder
   */
  async requireIdle({ uuid, xml }: DefinedDomain, what: MessageLike): Promise<void> {
    if (!leasesIn(xml).isGuarded) return;
    await onStorage(msg`Cannot ${what}`, () => this.#o.storage.leases.requireFree([vmLeaseKey(uuid)]));
  }

  /** What guards a VM. For a guest, sanlock is asked. Undefined if that cannot be told now. */
  async guardOf({ uuid, xml, runstate }: LocalDomain): Promise<Guard | undefined> {
    const { hypervisor, storage: { leases }, log } = this.#o;
    if (xml === undefined) return undefined;
    if (!leasesIn(xml).isGuarded) return "records";
    const isOff = hypervisor.qemuPid(uuid, libvirtName(xml)) === undefined;
    if (isOff) return leases.mode === "off" ? "records" : "lease";
    // A held guest has neither got its leases nor lost them.
    const isHeld = (): boolean => leases.holds?.guests.some(({ vm }) => vm === uuid) ?? false;
    if (isHeld()) return undefined;
    if (leases.member === undefined) return leases.areLost ? "lost" : undefined;
    // sanlock goes on holding a file that was removed, while other hosts would make a new one.
    const held = leases.exists(vmLeaseKey(uuid))
      .then((exists) => exists ? this.#heldBy({ uuid, xml }) : "unknown" as const)
      .catch(unlessDefect(log, "cannot ask sanlock", { vm: uuid }));
    const count = await settlesWithin(GUARD_MS, held) ? await held : undefined;
    if (count === undefined || isHeld()) return undefined;
    return count === "unknown" || (count === 0 && runstate === Runstate.running) ? "lost" : "lease";
  }

  /**
   * How many leases the QEMU of a VM holds. `unknown`: libvirt has not told sanlock of it, or sanlock has
   * been restarted since. Undefined if no QEMU runs.
   */
  async #heldBy({ uuid, xml }: Pick<DefinedDomain, "uuid" | "xml">): Promise<number | "unknown" | undefined> {
    const find = () => this.#o.hypervisor.qemuPid(uuid, libvirtName(xml));
    const pid = find();
    if (pid === undefined) return undefined;
    return await this.#o.storage.leases.heldBy(pid) ?? (find() === pid ? "unknown" : undefined);
  }

  /** Returns the keys of the leases that libvirt must take; none if the guest starts without. */
  async #prepare({ uuid, xml }: DefinedDomain, what: MessageLike, control?: OperationControl) {
    const { hypervisor, storage, work, log, fault } = this.#o;
    const { leases } = storage;
    if (!await leases.areUsed() && !leasesIn(xml).isGuarded) {
      await leases.requireFree(planLeases(uuid, xml, storage).keys); // other hosts may use leases
      return [];
    }
    const before = await hypervisor.definitionWithSecrets(uuid);
    const present = leasesIn(before);
    const isOff = leases.mode === "off";
    const wanted = planLeases(uuid, before, storage);
    const isUnleased = isOff || (wanted.keys.length > 0 && await this.#doesWithout(uuid, before, control));
    const plan = isUnleased ? { keys: [], unleased: [] } : wanted;
    // libvirt restores a saved memory with the leases that the guest had then.
    const kept = plan.keys.join() === present.keys.join() ? undefined : await hypervisor.kept(uuid);
    const keys = kept?.managedSave ? present.keys : plan.keys;
    // After a crash, the leases that the VM is about to lose count as held until this host has joined again.
    const isLosing = !isOff && present.isGuarded && leaseSetting(uuid, before) === undefined;
    const isLeased = !isOff && keys.length > 0;
    if (isLeased || isLosing) {
      await work.requireStorage(msg`take its leases`);
      await leases.requireReady(() => {
        control?.follow(() => ({ total: 0, done: 0, rate: 0, timeleft: 0, waitsfor: "sanlock's lockspace" }));
        work.requireOpen(what);
        unlessCancelled(control, msg`waiting for sanlock`);
      });
    }
    if (isLeased) {
      await leases.create(keys, uuid);
      await fault?.("boot.leases_made");
    }
    await leases.requireFree(isLeased ? keys : wanted.keys);
    if (keys.join() !== present.keys.join()) await this.#define(uuid, before, keys);
    if (plan.unleased.length > 0) {
      const warning = msg`libvirt takes at most 8 leases, so only records guard ${plan.unleased.join(", ")}`;
      control?.warn(warning);
      log.warn(String(warning), { vm: uuid });
    }
    return isOff ? [] : keys;
  }

  /** Whether a VM has not asked for leases, and is safe without them. Warns if it declines in vain. */
  async #doesWithout(uuid: string, xml: string, control?: OperationControl): Promise<boolean> {
    const { hypervisor, haRecords, hasOlderHosts, storage, log } = this.#o;
    const setting = leaseSetting(uuid, xml);
    if (setting === "yes") return false;
    // Only a lease keeps libvirt's autostart from running a VM that another host has taken over and changed.
    if (setting === undefined && (hasOlderHosts?.() || (await hypervisor.kept(uuid)).autostart)) return false;
    const reason = await haRecords?.isProtected(uuid)
      ? msg`it has high availability`
      : whyLocksFail(xml, storage.paths) ?? await whyLocksMiss(xml, storage.pools);
    if (reason === undefined || setting === undefined) return reason === undefined;
    control?.warn(msg`it gets a lease despite --lease no: ${reason}`);
    log.warn("a VM cannot do without its lease", { vm: uuid, reason: String(reason) });
    return false;
  }

  async #define(uuid: string, before: string, keys: readonly string[]): Promise<void> {
    const { hypervisor, vms, log, fault } = this.#o;
    if (await hypervisor.replaceDefinition(uuid, before, withLeases(before, keys)) === undefined) {
      throw new VirtxError("conflict", msg`other tools have changed its definition meanwhile; try again`);
    }
    await fault?.("boot.leases_defined");
    await vms.refresh(uuid);
    log.info(keys.length === 0 ? "VM has no leases any more" : "VM has got its leases", { vm: uuid });
    await endUnusedLeases(this.#o, uuid, leasesIn(before).keys.filter((key) => !keys.includes(key)));
  }

  /** Attaches one lease to a guest, or detaches it. The definition stays as it is. */
  async #plug(uuid: string, key: string, how: "attach" | "detach"): Promise<void> {
    const { hypervisor } = this.#o;
    const live = await hypervisor.liveXml(uuid);
    const others = leasesIn(live).keys.filter((other) => other !== key);
    const wanted = withLeases(live, how === "attach" ? [...others, key] : others);
    for (const { remedy } of planEdit(live, live, wanted)) {
      for (const action of isLive(remedy) ? remedy : []) await hypervisor.changeGuest(uuid, action);
    }
  }

  /** A guest is not ended only because sanlock is slow to answer. */
  async #isSurelyIgnored(domain: DefinedDomain): Promise<boolean> {
    try {
      return await this.#heldBy(domain) === "unknown";
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot check the leases of a guest", error, { vm: domain.uuid });
      return false;
    }
  }

  /** Replaces the numbers by which libvirt reports a refused lease. */
  async #explained(
    run: () => Promise<void>,
    keys: readonly string[],
    { xml }: DefinedDomain,
    what: MessageLike,
  ) {
    try {
      await run();
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      if (keys.length > 0 && REFUSED.test(error.message)) {
        await onStorage(msg`Cannot ${what}`, () => this.#o.storage.leases.requireFree(keys));
      }
      if (keys.length > 0 || leasesIn(xml).keys.length === 0 || !OUTSIDE.test(error.message)) throw error;
      throw VirtxError.wrap(
        error,
        msg`The VM has a lease in sanlock's lockspace "${
          safe(LOCKSPACE)
        }", which this host has not joined. Run virtxd
          here with --leases auto, or start the VM on a host that has joined. libvirt says`,
      );
    }
  }
}
