// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { CapacityPlan, Rebalancing } from "../model/api.gen.ts";
import type { RebalancingLimits, WhatIf } from "../model/cluster/capacity.ts";
import { VirtxError } from "../model/error.ts";
import { allDisks, type MigrationVerdict, type Vmdef } from "../model/vm.ts";
import { placementVm, residentsOf } from "../placement/from_inventory.ts";
import { Placement } from "../placement/placement.ts";
import { rebalance } from "../placement/rebalance.ts";
import { whatIf } from "../placement/what_if.ts";
import { delay } from "../std/delay.ts";
import { Mutex } from "../std/mutex.ts";
import { type ClusterFacts, questionFor, Reach } from "./cluster_facts.ts";
import type { NewArchitecture } from "./new_architecture.ts";
import { needsOf } from "./own_survey.ts";
import { hardwareNeedsIn } from "../domain_xml/checks/hardware_needs.ts";

/** How many of the best hosts are asked about one VM. */
const ASKED = 16;
/** How long a plan may keep other work waiting, in milliseconds. */
const TURN_MS = 20;

/** Answers where VMs should be. It changes nothing. All methods throw the errors of the shared storage. */
export class Advisor {
  readonly #facts: ClusterFacts;
  readonly #inventory: Pick<Inventory, "host" | "vms">;
  /** Plans hold the facts of all VMs, so only one is made at a time. */
  readonly #planning = new Mutex();

  readonly #newArchitecture: NewArchitecture | undefined;

  constructor(
    facts: ClusterFacts,
    inventory: Pick<Inventory, "host" | "vms">,
    newArchitecture?: NewArchitecture,
  ) {
    this.#newArchitecture = newArchitecture;
    this.#facts = facts;
    this.#inventory = inventory;
  }

  /**
   * The verdicts of all hosts on a definition, the best one first.
   * @param known the VM that has the definition. Undefined for a new one
   */
  async rank(
    def: Vmdef,
    known?: { readonly uuid: string; readonly host: string },
    replaces?: string,
  ): Promise<MigrationVerdict[]> {
    const { uuid = "", host = "" } = known ?? {};
    const hosts = await this.#facts.hosts();
    const arch = known
      ? this.#inventory.host(host)?.def.cpuarch.arch
      : await this.#newArchitecture?.(def, hosts);
    const residents = residentsOf([...this.#inventory.vms()].filter((vm) => vm.uuid !== replaces));
    const open = new Set(hosts.filter(({ closed }) => !closed).map(({ uuid }) => uuid));
    const registered = known && await this.#facts.registeredNeeds(known);
    const offers = await this.#facts.offers();
    const comesFromElsewhere = !known && allDisks(def).some(({ backup, source }) => backup || source);
    const lacking = offers.lacking(
      registered?.hardware ?? hardwareNeedsIn(def),
      comesFromElsewhere ? "replaceable" : "none",
    );
    const best = new Placement(hosts, residents).rank({
      ...placementVm(uuid, host, def),
      lacking,
      arch,
      isStarting: !known,
    })
      .map(({ host }) => host).slice(0, ASKED);
    const needs = needsOf(uuid, def, undefined, registered && (registered.platform ?? []));
    const question = questionFor([needs], () => true);
    const asked = [...new Set([...best, host]).intersection(open)];
    const surveys = await this.#facts.ask(asked, { ...question, vm: known?.uuid });
    const reach = new Reach(question, surveys, offers);
    const home = surveys.get(host);
    const isStarting = !known || typeof home === "object" && home.vms.some(({ dormant }) => dormant);
    const vm = {
      ...reach.vm({ uuid, host, name: def.name, custom: def.custom }, needs),
      lacking,
      arch,
      isStarting,
    };
    return new Placement(hosts.map((host) => reach.host(host)), residents).rank(vm);
  }

  /** @throws VirtxError no_such_host */
  async plan(question: WhatIf, signal: AbortSignal): Promise<CapacityPlan> {
    const unknown = question.lose.find((host) => this.#inventory.host(host) === undefined);
    if (unknown) {
      throw new VirtxError("no_such_host", `Cannot plan the loss of host ${unknown}: it is not known`);
    }
    using _turn = await this.#turn(signal);
    const { hosts, vms } = await this.#facts.all();
    const cases = whatIf(hosts, vms, question);
    for (let since = performance.now();;) {
      const { done, value } = cases.next();
      if (done) return value;
      if (performance.now() - since < TURN_MS) continue;
      await delay(0);
      if (signal.aborted) throw abandoned();
      since = performance.now();
    }
  }

  async rebalancing(limits: RebalancingLimits, signal: AbortSignal): Promise<Rebalancing> {
    using _turn = await this.#turn(signal);
    const { hosts, vms } = await this.#facts.all();
    return rebalance(hosts, vms, limits);
  }

  async #turn(signal: AbortSignal): Promise<Disposable> {
    return await this.#planning.lock({ signal }).catch(() => Promise.reject(abandoned()));
  }
}

function abandoned(): VirtxError {
  return new VirtxError("cancelled", "Cannot finish the plan: the request was cancelled");
}
