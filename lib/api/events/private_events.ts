// SPDX-License-Identifier: GPL-2.0-or-later
import type { User } from "../../model/access/principal.ts";
import { isInScope, type VmScope } from "../../model/access/vm_scope.ts";
import { type FeedEvent, removalJson } from "./feed_event.ts";
import { type KnownVms, TeamView } from "../privacy/team_view.ts";

/** The events of one stream for a user with a private scope. A VM that leaves the scope counts as removed. */
export class PrivateEvents {
  readonly #user: string;
  readonly #scope: VmScope;
  readonly #inventory: KnownVms;
  /** The VMs that the client has in its list. */
  readonly #listed = new Set<string>();
  /** Those that were deleted since. Their last operation ends after them. */
  readonly #deleted = new Set<string>();

  constructor({ name, scope = {} }: User, inventory: KnownVms) {
    this.#user = name;
    this.#scope = scope;
    this.#inventory = inventory;
    for (const vm of inventory.vms()) if (isInScope(vm, scope)) this.#listed.add(vm.uuid);
  }

  /** Takes the next event. Returns it as the user may see it, or undefined. */
  take(event: FeedEvent): FeedEvent | undefined {
    const { type, vm } = event;
    if (type === "vm") return this.#takeVm(event);
    const view = new TeamView(this.#user, this.#scope, this.#inventory);
    const isVisible = vm === undefined
      ? ["host", "ha", "resync"].includes(type)
      : view.hasOperation(event) || this.#wasOwn(vm);
    if (!isVisible) return undefined;
    return { ...event, render: (...how) => JSON.stringify(view.messages(JSON.parse(event.render(...how)))) };
  }

  #wasOwn(vm: string): boolean {
    return this.#inventory.vm(vm) === undefined && (this.#listed.has(vm) || this.#deleted.has(vm));
  }

  #takeVm(event: FeedEvent): FeedEvent | undefined {
    const { vm = "", entry } = event;
    this.#deleted.delete(vm);
    if (entry && isInScope(entry, this.#scope)) {
      this.#listed.add(vm);
      return event;
    }
    if (!this.#listed.delete(vm)) return undefined;
    if (entry === undefined) this.#deleted.add(vm);
    return { ...event, render: () => removalJson(vm) };
  }
}
