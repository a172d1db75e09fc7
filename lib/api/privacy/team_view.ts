// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { type Principal, privateScope } from "../../model/access/principal.ts";
import { isInScope, type Scoped, type VmScope } from "../../model/access/vm_scope.ts";
import { isUuid } from "../../model/uuid.ts";
import type { CustomField } from "../../model/vm.ts";

/** What a view reads of the inventory. */
export type KnownVms = Pick<Inventory, "vm" | "vms" | "hosts">;

/** Fields with text that users or guests have written, rather than virtxd. */
const USER_TEXT = new Set(["vmdef", "def", "custom", "customs", "description"]);
/** It only repeats the request, and must read the same for a hidden VM as for a missing one. */
const NO_SUCH_VM = /^Cannot [^":]+: there is no such VM/;
/** A quoted text or a word, and whether "VM" or "VM named" comes before it. */
const TERM = /(\bVM (?:named )?)?(?:"([^"]*)"|'([^'\s]+)'|(\w(?:[\w.-]*\w)?))/g;
const UUIDS = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
/** Such a word is hardly English or a number, so it is taken for a name wherever it stands. */
const LIKE_A_NAME = /[a-z].*[\d_.-]|[\d_.-].*[a-z]/i;
/** These follow "VM" in ordinary sentences. A VM of such a name must not hide them from others. */
const AFTER_VM = /^(is|has|was|can|cannot|must|does|would|with|and|or|of|in|on|to|that|quota)$/;

/** What a user with a private scope may see. It caches names, so it serves one request or event. */
export class TeamView {
  readonly #user: string;
  readonly #scope: VmScope;
  readonly #inventory: KnownVms;
  /** Whether each name is that of a host or of one of the user's VMs. */
  #names: Map<string, boolean> | undefined;

  constructor(user: string, scope: VmScope, inventory: KnownVms) {
    this.#user = user;
    this.#scope = scope;
    this.#inventory = inventory;
  }

  /** Undefined unless the principal's scope is private. */
  static of(principal: Principal | undefined, inventory: KnownVms): TeamView | undefined {
    const scope = privateScope(principal);
    return scope && principal?.kind === "user" ? new TeamView(principal.name, scope, inventory) : undefined;
  }

  /** @param recorded decides if the VM no longer exists */
  hasVm(uuid: string | undefined, recorded?: Scoped): boolean {
    const vm = this.#inventory.vm(uuid ?? "") ?? recorded;
    return vm !== undefined && isInScope(vm, this.#scope);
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
    if (typeof data === "string") return data.includes(" ") ? this.message(data) : data;
    if (Array.isArray(data)) return data.map((item) => this.messages(item));
    if (typeof data !== "object" || data === null) return data;
    return Object.fromEntries(
      Object.entries(data).map(([key, value]) => [key, USER_TEXT.has(key) ? value : this.messages(value)]),
    );
  }

  /**
   * A message as the user may read it. A reason that names another VM is replaced as a whole, since it may
   * also have that VM's host, disks or addresses.
   */
  message(text: string): string {
    if (NO_SUCH_VM.test(text)) return text;
    // The subject of "Cannot …:" comes from the request, and need not exist yet.
    const subject = /^Cannot .*?(?=: )/.exec(text)?.[0] ?? "";
    if (!this.#namesOtherVm(text, subject)) return text;
    const reason = /\bnamed?\b/.test(text)
      ? "the name is already taken; choose another"
      : "a VM outside your scope is involved; ask an administrator";
    return subject === "" || this.#namesOtherVm(subject, subject) ? reason : `${subject}: ${reason}`;
  }

  #namesOtherVm(text: string, subject: string): boolean {
    for (const [uuid] of text.matchAll(UUIDS)) {
      if (this.#inventory.vm(uuid) && !this.hasVm(uuid)) return true;
    }
    for (const [, label, doubleQuoted, singleQuoted, word = ""] of text.matchAll(TERM)) {
      const quoted = doubleQuoted ?? singleQuoted;
      const term = quoted ?? word;
      const isName = quoted !== undefined || LIKE_A_NAME.test(term) ||
        label !== undefined && !AFTER_VM.test(term);
      if (!isName) continue;
      const isOwn = this.hasVm(term) || this.#isOwnName(term);
      if (isOwn === false) return true;
      // A VM that is deleted, or only registered, is in no list.
      const isVm = label !== undefined && (quoted !== undefined || isUuid(term));
      if (
        isOwn === undefined && isVm && !subject.includes(`VM ${quoted === undefined ? term : `"${term}"`}`)
      ) {
        return true;
      }
    }
    return false;
  }

  /** Undefined if nothing has this name. */
  #isOwnName(name: string): boolean | undefined {
    if (this.#names === undefined) {
      this.#names = new Map();
      for (const vm of this.#inventory.vms()) {
        if (!this.#names.get(vm.name)) this.#names.set(vm.name, isInScope(vm, this.#scope));
      }
      for (const { def } of this.#inventory.hosts()) this.#names.set(def.name, true);
    }
    return this.#names.get(name);
  }
}
