// SPDX-License-Identifier: GPL-2.0-or-later
import { type ApiRequest, requestFor, type Route } from "../../client/routes.ts";
import { fieldIssue, ignoring, VirtxError } from "../../model/error.ts";
import { didYouMean } from "../../model/suggest.ts";
import { once } from "../../std/once.ts";
import { carryOut, type ChangeOptions } from "../changes/change.ts";
import { isUnacceptedLoss, lossesOfEdit } from "../changes/losses.ts";
import type { Outcome } from "../changes/outcome.ts";
import {
  diffFields,
  type Fields,
  isAwaited,
  type Kind,
  type Need,
  requireNone,
  type Site,
  stackToJoin,
  type Step,
} from "./kind.ts";
import { emptyKeys } from "./empty_keys.ts";
import { grantsOfToday } from "./scopes.ts";
import { KIND_SCHEMAS } from "./schema.gen.ts";
import { coded } from "../../model/message_codes.ts";

/** An object as it was listed for the plan. */
interface Listed {
  readonly name: string;
}

/** How the API handles a kind of named object. */
export interface ObjectApi<Item extends Listed = Listed> {
  /**
   * The objects as files write them. Fields that the JSON Schema lacks are not compared.
   * @throws VirtxError if they are not known, as for a user who may not see them
   */
  readonly list: (site: Site) => Promise<readonly Item[]>;
  /** For objects that belong to a VM: its UUID. */
  readonly vmOf?: (item: Item) => string;
  /** Adds defaults to a file's fields, and spells them as `list` does. @throws VirtxError */
  readonly complete?: (
    fields: Fields,
    site: Site,
    now: Fields | undefined,
    name: string,
  ) => Fields | Promise<Fields>;
  /** Leaves secrets out of the diff. */
  readonly shown?: (fields: Fields) => Fields;
  /** The objects that it refers to. A dry run leaves out the fields whose objects do not exist yet. */
  readonly needs?: (fields: Fields, site: Site) => readonly Need[];
  /** The file's name for a field that the API refuses, if they differ. */
  readonly inFile?: (field: string, written: Fields) => string;
  /** A change that has to precede its deletion. */
  readonly release?: (name: string, now: Fields, site: Site) => ApiRequest | undefined;
  readonly write: (name: string, fields: Fields, site: Site, item?: Item) => ApiRequest | Promise<ApiRequest>;
  /** Missing for objects that hold data. They are never changed or pruned. */
  readonly remove?: (name: string, site: Site, item: Item) => ApiRequest | Promise<ApiRequest>;
}

type Collection<R> = R extends `PUT ${infer Path}/{name}` ? Path : never;

/** A cluster object that is listed at `path`, and set and deleted at `path/{name}`. */
export function clusterObject(
  name: string,
  path: Collection<Route>,
  { toBody = (fields) => fields, ...api }: Partial<ObjectApi> & {
    readonly toBody?: (fields: Fields, site: Site) => Fields | Promise<Fields>;
  } = {},
): Kind {
  // All such routes have the shape of this one.
  const like = path as "/backup-jobs";
  return {
    put: `${path}/{name}`,
    ...namedObject(name, {
      list: async ({ cluster }) => (await cluster.call(`GET ${like}`)).items,
      write: async (name, fields, site) =>
        requestFor(`PUT ${like}/{name}`, { name, body: await toBody(fields, site) }),
      remove: (name) => requestFor(`DELETE ${like}/{name}`, { name }),
      ...api,
    }),
  };
}

export function namedObject<Item extends Listed>(kind: string, api: ObjectApi<Item>): Kind {
  const open: Kind["open"] = (site) => {
    const { cluster } = site, keys = Object.keys(KIND_SCHEMAS[kind]?.properties ?? {});
    const fieldsOf = (item: object): Fields =>
      Object.fromEntries(
        Object.entries(item).filter(([key, value]) =>
          keys.includes(key) && value !== undefined && value !== null
        ),
      );
    const all = once(async () => new Map((await api.list(site)).map((item) => [item.name, item])));
    const owners = once(async () => {
      // openSUSE/virtx has no stacks.
      const listing = api.remove && cluster.call("GET /stack-members");
      const { items = [] } = await listing?.catch(ignoring("not_found", "unimplemented")) ?? {};
      return new Map(
        items.filter(({ name }) => name.startsWith(`${kind}/`))
          .map(({ name, stack }) => [name.slice(kind.length + 1), stack]),
      );
    });
    const setStack = (name: string, stack: string): Promise<unknown> =>
      cluster.call("PUT /stack-members/{name}", { name: `${kind}/${name}`, body: { stack } });
    const send = (
      name: string,
      request: ApiRequest,
      said: string,
      options: ChangeOptions,
    ): Promise<Outcome> =>
      carryOut({
        ...request,
        vm: { uuid: "", name },
        title: `Applying ${kind}/${name}`,
        done: (_, warning) => said + (warning && `; ${warning}`),
        begun: "",
      }, options);

    async function plan(name: string, fields: Fields): Promise<Step> {
      requireNone(
        Object.keys(fields).filter((key) => !keys.includes(key))
          .map((field) => ({ field, message: `is not known${didYouMean(field, keys)}` })),
      );
      requireNone(emptyKeys(kind, fields));
      const item = name === site.replaced?.name ? undefined : (await all()).get(name);
      const now = item && fieldsOf(item);
      const owner = (await owners()).get(name);
      const wanted = {
        ...emptied(now),
        ...await api.complete?.(fieldsOf(fields), site, now, name) ?? fieldsOf(fields),
      };
      const changes = diffFields(now, api.shown?.(wanted) ?? wanted);
      if (now && !api.remove) {
        requireNone(
          changes.map(({ field, before }) =>
            fieldIssue(field, coded("create_only", `is "${before}", and cannot be changed`))
          ),
        );
      }
      const stack = api.remove && stackToJoin(site, !now, owner);
      if (stack) changes.push({ field: "stack", before: owner ?? "", after: stack });
      const needs = api.needs?.(wanted, site) ?? [];
      const common = { changes, wanted, needs, owner: api.remove && (owner ?? "") };
      if (now && changes.length === 0) return { ...common, action: "none", phases: {} };
      const early = needs.filter(({ id }) => isAwaited(site, id)).map(({ field }) => field);
      const today = Object.fromEntries(Object.entries(wanted).filter(([field]) => !early.includes(field)));
      const request = await api.write(name, { ...today, ...grantsOfToday(wanted, early, site) }, site, item);
      const run = async (options: ChangeOptions): Promise<Outcome> => {
        // Built again, since new VMs have their UUIDs by now.
        const outcome = await send(
          name,
          await api.write(name, wanted, site, item),
          now ? "changed" : "created",
          options,
        );
        // The record of an object that was deleted by hand must not pass to a new one of its name.
        if (stack ?? (!now && owner)) await setStack(name, stack ?? "");
        return outcome;
      };
      const losses: string[] = [];
      const dryRun = (): Promise<unknown> =>
        cluster.dryRun(request).catch(async (error) => {
          if (!isUnacceptedLoss(error)) throw error;
          losses.push(...await lossesOfEdit(cluster, request));
        });
      const check = (): Promise<unknown> =>
        dryRun().catch((error) => {
          const issues = error instanceof VirtxError && error.kind === "invalid" ? error.issues : [];
          requireNone(
            issues.map(({ field, message }) => ({ field: api.inFile?.(field, fields) ?? field, message })),
          );
          throw error;
        });
      return { ...common, action: now ? "update" : "create", losses, check, phases: { create: run } };
    }

    async function planDeletion(name: string): Promise<Step> {
      const item = (await all()).get(name);
      const now = item && fieldsOf(item);
      const request = item && await api.remove?.(name, site, item);
      const change = async (options: ChangeOptions): Promise<Outcome> => {
        const release = now && api.release?.(name, now, site);
        if (release) await send(name, release, "released", options);
        if (request) await send(name, request, "deleted", options);
        await setStack(name, "");
        return { vm: { uuid: "", name }, said: "deleted", operation: undefined, state: "completed" };
      };
      return { action: "delete", changes: diffFields(now, undefined), phases: { change } };
    }

    const { vmOf } = api;
    return {
      names: async () => [...(await all()).keys()],
      read: async (name) => fieldsOf((await all()).get(name) ?? {}),
      ...vmOf && {
        vms: once(async () => new Map((await all()).entries().map(([name, item]) => [name, vmOf(item)]))),
      },
      plan,
      owners,
      planDeletion,
    };
  };
  return { name: kind, open };
}

/** The API keeps what a request leaves out, so a field that a file has dropped is sent as empty. */
function emptied(fields: Fields = {}): Fields {
  const empty: Fields = { string: "", number: 0, boolean: false, object: {} };
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [key, Array.isArray(value) ? [] : empty[typeof value]]),
  );
}
