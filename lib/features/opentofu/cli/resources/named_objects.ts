// SPDX-License-Identifier: GPL-2.0-or-later
/** Everything but VMs. These objects have no UUIDs, and most are known by their names alone. */
import type { Kind } from "../../../../cli/apply/kind.ts";
import { isPool, namedPool } from "../../../../client/pools.ts";
import type { PoolItem } from "../../../../client/storage.ts";
import type { Image } from "../../../../model/api.gen.ts";
import { VirtxError } from "../../../../model/error.ts";
import { output } from "../schema/block.ts";
import type { Session, View } from "./session.ts";
import { digestOf } from "./creations.ts";
import type { Driver, FixedEdit, NewObject, Target } from "./driver.ts";
import { replicationDriver } from "./replications.ts";
import { headingOf } from "../../../../model/message_codes.ts";

export function namedObjectDriver(kind: Kind): Driver {
  const find = async (name: string, view: View): Promise<Target | undefined> =>
    (await view.open(kind).names()).includes(name) ? { name } : undefined;
  const digest = ({ fields }: NewObject, { cluster }: Session): string =>
    digestOf([cluster.server.endpoint, fields]);
  const common: Driver = {
    options: [],
    outputs: [],
    sensitive: [],
    createOnly: ["name"],
    fixed: [],
    generated: [],
    locate: ({ id }, view) => find(String(id), view),
    find,
    fieldsFor: (written) => written,
    readOutputs: () => Promise.resolve({}),
    generatedValues: () => Promise.resolve({}),
    regenerates: () => false,
    changingOutputs: () => [],
    fixedEdits({ step }): Promise<readonly FixedEdit[]> {
      const changes = step.changes.filter(({ field }) => this.fixed.includes(field));
      return Promise.resolve(changes.map(({ field }) => ({ path: [field], reason: "cannot be changed" })));
    },
    ...kind.reshape && { reshape: kind.reshape },
    recording: (object, send, session) => async (request, options) => {
      object.record({ digest: digest(object, session) });
      // The server refuses the name if someone else has just taken it.
      const headers = { ...options?.headers, ...request.method === "PUT" && { "if-none-match": "*" } };
      return await send(request, { ...options, headers });
    },
    async wasCreatedEarlier(object, { name }, session): Promise<boolean> {
      if (object.earlier?.digest !== digest(object, session)) return false;
      const view = await session.view();
      return (await view.open(kind).plan(name, object.fields)).action === "none";
    },
  };
  return SPECIAL_DRIVERS.get(kind.name)?.(common, kind) ?? common;
}

const SPECIAL_DRIVERS: ReadonlyMap<string, (common: Driver, kind: Kind) => Driver> = new Map([
  ["image", imageDriver],
  ["network", networkDriver],
  ["pool", poolDriver],
  ["replication", replicationDriver],
  [
    "secret",
    (common) => ({
      ...common,
      sensitive: ["value"],
      isInTheWay: (name, { text }) => text.includes(`"${name}"`),
    }),
  ],
]);

function networkDriver(common: Driver): Driver {
  const idOf = async (name: string, view: View): Promise<number | undefined> =>
    (await view.list("GET /networks")).items.find((network) => network.name === name)?.id;
  const generated = ["subnet", "subnet6", "mtu"];
  return {
    ...common,
    fixed: ["driver", "vlan", "subnet", "subnet6"],
    generated,
    generatedValues: (_fields, { wanted }) =>
      Promise.resolve(Object.fromEntries(generated.map((name) => [name, Object(wanted)[name] || null]))),
    outputs: [output("network_id", "number", "Its ID. A later network of the same name is another one")],
    async locate({ id, network_id: recorded }, view): Promise<Target | undefined> {
      const name = String(id);
      const current = await idOf(name, view);
      return current !== undefined && (recorded === null || recorded === current) ? { name } : undefined;
    },
    readOutputs: async ({ name }, view) => ({ network_id: await idOf(name, view) ?? null }),
  };
}

function imageDriver(common: Driver): Driver {
  const imageOf = async (name: string, view: View): Promise<Image | undefined> =>
    (await view.list("GET /images")).items.find((image) => image.name === name);
  return {
    ...common,
    outputs: [
      output("size_mib", "number", "The size that a guest sees"),
      output("iso", "string", "For an ISO image: its path, for a CD-ROM"),
      output("added", "string", "When it was added. A later image of the same name is another one"),
    ],
    sensitive: ["from"], // a URL can have a password or a signature
    createOnly: ["name", "checksum", "arch"],
    fixed: ["from"],
    needsFreeName: () => true,
    async locate({ id, added }, view): Promise<Target | undefined> {
      const image = await imageOf(String(id), view);
      return image && (added === null || added === addedText(image)) ? { name: image.name } : undefined;
    },
    async readOutputs({ name }, view) {
      const image = await imageOf(name, view);
      return {
        size_mib: image?.size ?? null,
        iso: image?.iso ?? null,
        added: image ? addedText(image) : null,
      };
    },
    remove: async ({ name }, { site }) => void await site.cluster.call("DELETE /images/{name}", { name }),
  };
}

function addedText({ added }: Image): string {
  return new Date(added).toISOString();
}

function poolDriver(common: Driver): Driver {
  const poolOf = async (name: string, { site }: View): Promise<PoolItem> => {
    const pool = namedPool(name, (await site.cluster.storage()).items.filter(isPool));
    if (pool === undefined) throw new VirtxError("no_such_pool", `There is no pool "${name}"`);
    return pool;
  };
  return {
    ...common,
    fixed: ["lun", "monitors", "user", "backups_only"],
    isInTheWay: (name, refusal) => headingOf(refusal).endsWith(name),
    needsFreeName: (wanted, prior) => wanted.lun !== null && wanted.lun !== prior.lun,
    outputs: [
      output("path", "string", "What a disk's pool is set to"),
      output("capacity_mib", "number", "Its size, if that is known"),
    ],
    async locate(state, view): Promise<Target | undefined> {
      const target = await common.locate(state, view);
      const [silent] = target ? [] : (await view.site.cluster.storage()).missing;
      if (silent === undefined) return target;
      throw new VirtxError("unavailable", `Host ${silent.name} may have it, but does not answer`);
    },
    async readOutputs({ name }, view) {
      const pool = await poolOf(name, view);
      return { path: pool.name, capacity_mib: pool.capacity ?? null };
    },
    // This keeps the data, and is refused while VMs use the pool.
    async remove({ name }, view): Promise<void> {
      const { uuid } = await poolOf(name, view);
      await view.site.cluster.call("DELETE /storage/{uuid}", { uuid });
    },
  };
}
