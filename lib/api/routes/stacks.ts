// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { nameOf, type Principal } from "../../model/access/principal.ts";
import { scopeText } from "../../model/access/scope_text.ts";
import { isInScope, selectionOf, type VmScope } from "../../model/access/vm_scope.ts";
import type { StackMembers } from "../../model/api.gen.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import { textProblem } from "../../model/rules.ts";
import { STACK_LOCK_MS, stackOf } from "../../model/stack.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { CLUSTER_DEFAULTS as ONLY_OBJECT } from "../../registry/defaults.ts";
import type { StackLocks } from "../../registry/stack_locks.ts";
import { byName } from "../../std/by_name.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import { ONLY_THE_REQUEST } from "../pipeline/dry_run.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { addObjectEdit } from "../pipeline/object_change.ts";
import type { Input } from "../pipeline/operation.ts";

export interface StackUseCases {
  readonly members: ClusterObjects<StackMembers>;
  readonly locks: StackLocks;
  readonly inventory: Pick<Inventory, "vms">;
}

const Stack = text("The stack, or empty for none").refine((name) => !name || LABEL.test(name), LABEL_RULE);
const ListSchema = z.object({ items: z.array(z.object({ name: text("KIND/NAME"), stack: Stack })) })
  .openapi("StackMembers");

const LockQuery = z.strictObject({ stack: Stack.optional() });
const LockOptions = z.strictObject({
  client: text("What others are told of the holder, beside its user")
    .refine((client) => !textProblem(client, 100), "must be one line of at most 100 characters"),
}).openapi("StackLockOptions");

/** Records what `virtx apply --prune` may delete, and which apply is running. */
export function addStackOperations(endpoints: Endpoints, stacks: StackUseCases): void {
  const { members: objects } = stacks;
  addLockOperations(endpoints, stacks);

  endpoints.add(
    {
      id: "StackMemberList",
      access: "viewer",
      method: "get",
      path: "/stack-members",
      tag: "Service",
      summary: "List the objects that belong to a stack of virtx apply",
      description: "VMs are not listed. They have the custom field virtx.stack.",
      answers: { 200: { description: "Sorted by name", schema: ListSchema } },
      failures: ["conflict", "storage", "unavailable", "timeout"],
    },
    async () =>
      respondJson(200, await endpoints.onStorage(msg`read the stacks`, () => objects.of(ONLY_OBJECT))),
  );

  addObjectEdit(endpoints, {
    objects,
    nameIn: () => ONLY_OBJECT,
    id: "StackMemberSet",
    method: "put",
    path: "/stack-members/{name}",
    tag: "Service",
    summary: "Set the stack of an object",
    body: {
      schema: z.strictObject({ stack: Stack }).openapi("StackMemberOptions"),
      example: { stack: "shop" },
    },
  }, (now, { name, body: { stack } }) => ({
    ...now,
    items: [...now.items.filter((item) => item.name !== name), ...stack ? [{ name, stack }] : []].sort(
      byName,
    ),
  }));
}

function addLockOperations(endpoints: Endpoints, { members, locks, inventory }: StackUseCases): void {
  type Request<Body extends z.ZodType = z.ZodType> = Input<typeof LockQuery, Body>;
  const locking = {
    access: "operator",
    path: "/stack-locks/{uuid}",
    tag: "Service",
    query: LockQuery,
    isFiltered: true,
    isOwn: () => Promise.resolve(true), // see lockNames
    target: ({ query }: Pick<Request, "query">) => query.stack ?? "",
    answers: { 204: { description: "Done" } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
  } as const;
  const answer = async (work: () => Promise<void>): Promise<Response> => {
    await endpoints.onStorage(msg`reach the lock of the stack`, work);
    return respondEmpty(204);
  };

  async function isWithin(scope: VmScope, stack: string): Promise<boolean> {
    for (const vm of inventory.vms()) {
      if (stackOf(vm.name, vm.custom) === stack && !isInScope(vm, scope)) return false;
    }
    return stack !== "" && (await members.of(ONLY_OBJECT)).items.every((item) => item.stack !== stack);
  }

  async function take(request: Request<typeof LockOptions>, mode?: Mode): Promise<void> {
    const { uuid: id, query: { stack = "" }, body: { client }, exchange: { principal } } = request;
    const scope = scopeOf(principal);
    const names = lockNames(request).slice(0, scope && !await isWithin(scope, stack) ? 1 : undefined);
    const who = `${principal ? nameOf(principal) : "somebody"} (${client})`;
    await locks.take(names, { id, who, since: Date.now() }, mode);
  }

  async function renew(request: Request, mode?: Mode): Promise<void> {
    const [isHeld] = await Promise.all(
      lockNames(request).map((name) => locks.renew(name, request.uuid, mode)),
    );
    if (!isHeld) {
      throw new VirtxError("stack_locked", msg`the lock has expired, and another apply has taken it`);
    }
  }

  endpoints.add({
    ...locking,
    id: "StackLock",
    method: "post",
    summary: "Lock a stack of virtx apply",
    description: `The client chooses a random UUID. The lock expires ${STACK_LOCK_MS / 1_000} s after its ` +
      "last renewal, and only keeps others from taking it. A scoped token keeps only its own scope out of " +
      "a stack that has anything outside that scope.",
    body: { schema: LockOptions, example: { client: "pid 4711 on runner1" } },
    dryRun: (request) => take(request, DRY_RUN),
  }, (request) => answer(() => take(request)));

  endpoints.add({
    ...locking,
    id: "StackLockRenew",
    method: "put",
    summary: "Renew the lock of a stack",
    readsOnly: true, // it would flood the audit log
    dryRun: (request) => renew(request, DRY_RUN),
  }, (request) => answer(() => renew(request)));

  endpoints.add({
    ...locking,
    id: "StackUnlock",
    method: "delete",
    summary: "Release the lock of a stack",
    dryRun: ONLY_THE_REQUEST,
  }, (request) =>
    answer(async () => {
      for (const name of lockNames(request).toReversed()) await locks.release(name, request.uuid);
    }));
}

/** A scope has its own lock before the common one, so that no team can lock others out of their stack. */
function lockNames(
  { query: { stack = "" }, exchange }: Input<typeof LockQuery, z.ZodType>,
): readonly string[] {
  const scope = scopeOf(exchange.principal);
  return scope ? [`${stack} ${scopeText(selectionOf(scope))}`, stack] : [stack];
}

function scopeOf(principal: Principal | undefined): VmScope | undefined {
  return principal?.kind === "user" ? principal.scope : undefined;
}
