// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import type { HostEntry, VmEntry } from "../../cluster/inventory/inventory.ts";
import { VirtxError } from "../../model/error.ts";
import { isInScope, scopeText } from "../../model/vm_scope.ts";
import { allDisks, type VmCreateOptions, type Vmdef } from "../../model/vm.ts";
import type { Input, Operation } from "./operation.ts";

/** What is known of the objects of requests. */
export interface KnownObjects {
  /** The UUID of this host. */
  readonly hostUuid: string;
  readonly inventory: {
    vm(uuid: string): VmEntry | undefined;
    host(uuid: string): HostEntry | undefined;
  };
}

/**
 * Checks that a user whose token is limited changes only the VMs that it is for, and makes none that would
 * not be among them. If it is for certain hosts, nothing of others can be seen. Only the host that receives a
 * request checks this.
 *
 * @returns what to wait for, or undefined if it is decided
 * @throws VirtxError denied
 */
export function requireScope<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  input: Input<Query, Body>,
  known: KnownObjects,
): Promise<void> | undefined {
  const { id, access, path, isOwn } = operation;
  const { uuid, body, exchange: { principal: user } } = input;
  if (user?.kind !== "user" || user.scope === undefined || access === "public") return;
  const { scope } = user;
  const require = (isAllowed: boolean) => {
    if (isAllowed) return;
    const limits = scopeText(scope, (host) => known.inventory.host(host)?.def.name);
    throw new VirtxError("denied", `${id} is not allowed here: your token is for the VMs with ${limits}`);
  };
  if (scope.hosts) require(isVisible(operation, input, scope.hosts, known));
  if (access === "viewer") return;
  if (isOwn) return isOwn(input, user).then(require);
  const isOfVm = path.startsWith("/vms/{uuid}");
  const definition = definitionIn(body);
  // A clone has the data of its original, and a restored disk that of the VM of its backup.
  const { clone_of } = Object(body) as Partial<VmCreateOptions>;
  const restored = (definition ? allDisks(definition) : []).flatMap(({ backup }) =>
    backup?.split("/")[0] ?? []
  );
  const read = [...clone_of ? [clone_of] : [], ...restored];
  const named = [...isOfVm ? [uuid] : [], ...read].map((vm) => known.inventory.vm(vm));
  if (read.length > 0) {
    require(named.every((vm) => vm !== undefined && (scope.hosts?.includes(vm.host) ?? true)));
  }
  const changed = [...named, ...definition ? [definition] : []];
  require(changed.length > 0 && changed.every((vm) => vm !== undefined && isInScope(vm, scope)));
}

/** Whether a request is only about these hosts. */
function isVisible<Query extends z.ZodObject, Body extends z.ZodType>(
  { path, namedHost, isFiltered = false }: Operation<Query, Body>,
  input: Input<Query, Body>,
  hosts: readonly string[],
  { hostUuid, inventory }: KnownObjects,
): boolean {
  const [isOfVm, isOfHost] = [path.startsWith("/vms/{uuid}"), path.startsWith("/hosts/{uuid}")];
  // A VM that nobody has is not found. A client that waits for the end of a VM relies on that.
  const vm = isOfVm ? inventory.vm(input.uuid) : undefined;
  if (vm !== undefined && !hosts.includes(vm.host)) return false;
  // Backups outlast their VM, and then belong to no host.
  if (vm === undefined && path.startsWith("/vms/{uuid}/backups")) return false;
  if (isOfHost && !hosts.includes(input.uuid)) return false;
  if (namedHost === undefined) return isOfVm || isOfHost || isFiltered;
  const named = namedHost(input);
  return named !== undefined && hosts.includes(named || hostUuid);
}

/** The definition in the body of VmCreate and VmUpdate, which was checked before. */
export function definitionIn(body: unknown): Vmdef | undefined {
  const { vmdef } = Object(body) as { readonly vmdef?: Vmdef };
  return vmdef;
}
