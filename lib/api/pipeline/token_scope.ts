// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import type { HostEntry, VmEntry } from "../../cluster/inventory/inventory.ts";
import { invalidRequest } from "../../http/body.ts";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { scopeText } from "../../model/access/scope_text.ts";
import { selectionOf, type VmScope } from "../../model/access/vm_scope.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Input, Operation } from "./operation.ts";

/** What is known of the objects of requests. */
export interface KnownObjects {
  /** The UUID of this host. */
  readonly hostUuid: string;
  readonly inventory: {
    vm(uuid: string): VmEntry | undefined;
    vms(): Iterable<VmEntry>;
    host(uuid: string): HostEntry | undefined;
  };
}

/** The refusal of an operation on something that a token is not for. */
export function outOfScope(scope: VmScope, { inventory }: KnownObjects): VirtxError {
  const limits = scopeText(selectionOf(scope), (host) => inventory.host(host)?.def.name);
  return new VirtxError(
    "denied",
    msg`This is not allowed here: your token is for the VMs with ${safe(limits)}`,
  );
}

/**
 * Adds the custom field of a scope to a definition that lacks it.
 * @throws VirtxError invalid: the definition has no room for it
 */
export function withScopeField<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  input: Input<Query, Body>,
  { custom: field }: VmScope,
): Input<Query, Body> {
  const def = definitionIn(input.body);
  if (!field || !def || def.custom.some(({ name }) => name === field.name)) return input;
  const labelled = (body: unknown) => ({
    ...Object(body),
    vmdef: { ...definitionIn(body), custom: [...def.custom, field] },
  });
  const issues = operation.body?.rules?.(labelled(input.body)) ?? [];
  if (issues.length > 0) throw invalidRequest(issues);
  return withBody(input, labelled);
}

/** The same for a request that only adds `custom` fields to a definition which the host works out. */
export function withScopeFieldInCustom<Query extends z.ZodObject, Body extends z.ZodType>(
  input: Input<Query, Body>,
  def: Vmdef,
  { custom: field }: VmScope,
): Input<Query, Body> {
  if (!field || def.custom.some(({ name }) => name === field.name)) return input;
  return withBody(input, (body) => ({ ...Object(body), custom: [...Object(body).custom ?? [], field] }));
}

export function withBody<Query extends z.ZodObject, Body extends z.ZodType>(
  input: Input<Query, Body>,
  changed: (body: unknown) => z.output<Body>,
): Input<Query, Body> {
  // The bytes are what another host gets.
  const sent = JSON.stringify(changed(JSON.parse(new TextDecoder().decode(input.bytes).trim() || "null")));
  return { ...input, body: changed(input.body), bytes: new TextEncoder().encode(sent) };
}

/** Whether a request is only about these hosts. */
export function isVisible<Query extends z.ZodObject, Body extends z.ZodType>(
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
