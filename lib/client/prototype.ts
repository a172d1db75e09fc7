// SPDX-License-Identifier: GPL-2.0-or-later
import { fieldBeyondPrototype } from "../model/definition/beyond_prototype.ts";
import { AnswerError } from "../http/answer_error.ts";
import { HostState, Runstate } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { type FilterFields, HOST_FILTER, VM_FILTER } from "../wire/filter_body.ts";

/** The answer of Go's HTTP server for an unknown path. */
const NO_SUCH_PATH = "404 page not found";

const LISTS: ReadonlyMap<string, FilterFields> = new Map([["/vms", VM_FILTER], ["/hosts", HOST_FILTER]]);

/** The enumerations whose names are accepted in filters by virtxd, but not by the prototype. */
const ENUMERATIONS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  runstate: Runstate,
  cstate: HostState,
};

/** Filters whose values are texts, even if they look like numbers. */
const TEXTS: readonly string[] = [
  "name",
  "host",
  "custom.name",
  "custom.value",
  "cpuarch.arch",
  "cpuarch.vendor",
  "cpudef.model",
  "osid",
  "osv",
];

/** Whether this is the prototype's answer to a GET without a body. It wants a body with every request. */
export function wantsBody(error: unknown): boolean {
  return error instanceof AnswerError && !error.isProblem && error.kind === "invalid" &&
    /body/i.test(error.message);
}

/**
 * A request as the prototype wants it (protocol.md §1): with a body, which has the filter of a list.
 * @throws VirtxError unimplemented for parameters that the prototype would ignore, and so do something else
 */
export function forPrototype(
  method: string,
  path: string,
  body: unknown,
  endpoint: string,
): { readonly path: string; readonly body: unknown } {
  const [pathname = "", query] = path.split("?");
  const unknown = (name: string) =>
    new VirtxError("unimplemented", `${atPrototype(endpoint)}, which does not know "${name}" of ${pathname}`);
  const beyond = fieldBeyondPrototype(body);
  if (beyond !== undefined) throw unknown(beyond);
  const fields = method === "GET" ? LISTS.get(pathname) : undefined;
  const filter: Record<string, unknown> = {};
  for (const [name, value] of new URLSearchParams(query)) {
    const field = Object.entries(fields ?? {}).find(([, parameter]) => parameter === name)?.[0];
    if (field === undefined) throw unknown(name);
    set(
      filter,
      field.split("."),
      TEXTS.includes(field) ? value : Number(ENUMERATIONS[name]?.[value] ?? value),
    );
  }
  return { path: pathname, body: fields === undefined ? body ?? null : { filter } };
}

/** Explains to the user that the prototype does not have a path. Returns other errors as they are. */
export function prototypeFailure(error: unknown, path: string, endpoint: string): unknown {
  if (!(error instanceof AnswerError) || !error.message.includes(NO_SUCH_PATH)) return error;
  const [pathname] = path.split("?");
  return new VirtxError("unimplemented", `${atPrototype(endpoint)}, which has no ${pathname}`, {
    cause: error,
  });
}

function atPrototype(endpoint: string): string {
  return `The server at ${endpoint} is an openSUSE/virtx host`;
}

function set(
  object: Record<string, unknown>,
  [first = "", ...rest]: readonly string[],
  value: unknown,
): void {
  if (rest.length === 0) {
    object[first] = value;
    return;
  }
  const inner: Record<string, unknown> = { ...object[first] as Record<string, unknown> | undefined };
  set(inner, rest, value);
  object[first] = inner;
}
