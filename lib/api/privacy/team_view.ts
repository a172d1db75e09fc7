// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { type Principal, privateScope } from "../../model/access/principal.ts";
import { isInScope, type Scoped, type VmScope } from "../../model/access/vm_scope.ts";
import type { CustomField } from "../../model/vm.ts";
import { Message, type MessageLike } from "../../model/message.ts";
import { type MessageContext, MessageFilter } from "./message_filter.ts";

/** What a view reads of the inventory. */
export type KnownVms = Pick<Inventory, "vm" | "vms" | "hosts">;

/** What a user with a private scope may see. It caches names, so it serves one request or event. */
export class TeamView {
  readonly #user: string;
  readonly #scope: VmScope;
  readonly #inventory: KnownVms;
  readonly #filter: MessageFilter;

  constructor(user: string, scope: VmScope, inventory: KnownVms, context: MessageContext = {}) {
    this.#user = user;
    this.#scope = scope;
    this.#inventory = inventory;
    this.#filter = new MessageFilter(user, scope, inventory, context);
  }

  /** Undefined unless the principal's scope is private. */
  static of(
    principal: Principal | undefined,
    inventory: KnownVms,
    context?: MessageContext,
  ): TeamView | undefined {
    const scope = privateScope(principal);
    return scope && principal?.kind === "user"
      ? new TeamView(principal.name, scope, inventory, context)
      : undefined;
  }

  /** @param recorded decides if the VM no longer exists */
  hasVm(uuid: string | undefined, recorded?: Scoped): boolean {
    const vm = this.#inventory.vm(uuid ?? "") ?? recorded;
    return vm !== undefined && isInScope(vm, this.#scope);
  }

  isUser(name: string): boolean {
    return name === this.#user;
  }

  /** Whether a tag marks the VMs of another team. */
  isOthersTag({ name, value }: CustomField): boolean {
    return name === this.#scope.custom?.name && value !== this.#scope.custom.value;
  }

  /** An operation belongs to its VM. Before and after that exists, it belongs to the user who began it. */
  hasOperation(
    { vm = "", by }: { readonly vm?: string | undefined; readonly by?: string | undefined },
  ): boolean {
    return this.#inventory.vm(vm) ? this.hasVm(vm) : by === this.#user;
  }

  /** JSON data with {@link message} applied to all of its prose. */
  messages(data: unknown): unknown {
    return this.#filter.data(data);
  }

  /** The text of a message as the user may read it. */
  message(message: MessageLike): string {
    return this.#filter.replacementFor(Message.from(message)) ?? Message.from(message).text;
  }
}
