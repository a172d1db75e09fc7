// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mappings } from "../../host/mappings.ts";
import {
  MAPPING_KINDS,
  MAPPING_NAME,
  MAPPING_NAME_RULE,
  sourceProblem,
  storedMappings,
} from "../../model/cluster/mapping.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { IF_NONE_MATCH } from "../pipeline/if_match.ts";
import { addObjectChange, ETAG, tagged } from "../pipeline/object_change.ts";

/** Loads the mappings of this host. */
export type MappingUseCases = () => Promise<Pick<Mappings, "list" | "set" | "delete">>;

const MAPPINGS = { name: "mappings", called: "the host's mappings" };

const FIELDS = {
  name: text("The name by which VMs ask for it").regex(MAPPING_NAME, MAPPING_NAME_RULE),
  kind: z.enum(MAPPING_KINDS),
  source: text("A PCI address, a USB port, the UUID of a mediated device, or a path"),
};

const ListSchema = z.object({
  items: z.array(z.object({
    ...FIELDS,
    identity: text("What was there when it was made"),
    problem: text("Why no VM can start with it now. Missing if one can").optional(),
  })),
}).openapi("MappingList");

/** Operations on the devices and directories that a host gives to guests. */
export function addMappingOperations(endpoints: Endpoints, mappings: MappingUseCases): void {
  const common = {
    path: "/hosts/{uuid}/mappings",
    tag: "Hosts",
    at: ({ uuid }: { readonly uuid: string }) => uuid,
    failures: ["not_found", "conflict", "unavailable", "timeout"],
  } as const;

  endpoints.add({
    ...common,
    id: "HostMappingList",
    access: "operator",
    method: "get",
    summary: "List a host's resource mappings",
    answers: { 200: { description: "Its mappings", schema: ListSchema, headers: ETAG } },
  }, async () => {
    const items = await (await mappings()).list();
    return tagged(storedMappings(items), { items });
  });

  addObjectChange(endpoints, {
    ...common,
    id: "HostMappingSet",
    kind: MAPPINGS,
    method: "post",
    summary: "Map a host device or directory for passthrough",
    description:
      "A VM with that name among its mappings gets it at each start, if it is still the same one. A device is " +
      "for one guest at a time. The host loses a PCI device meanwhile. Root in a guest is root in a directory.",
    body: {
      schema: z.strictObject(FIELDS).openapi("Mapping"),
      rules: (body) => [sourceProblem(body) ?? []].flat().map((message) => ({ field: "source", message })),
      example: { name: "gpu", kind: "pci", source: "0000:03:00.0" },
    },
    answers: { 204: { description: "It is stored on that host, in the place of one with that name" } },
    target: ({ uuid, body }) => `${body.name} for ${body.source} on ${uuid}`,
    headers: IF_NONE_MATCH,
  }, async ({ body }, mode) => (await mappings()).set(body, mode));

  addObjectChange(endpoints, {
    ...common,
    id: "HostMappingDelete",
    kind: MAPPINGS,
    method: "delete",
    summary: "Delete a host's resource mapping",
    description: "Running guests keep what they have got.",
    query: z.strictObject({ name: FIELDS.name }),
    answers: { 204: { description: "No VM starts with it there any more" } },
    target: ({ uuid, query }) => `${query.name} on ${uuid}`,
  }, async ({ query }, mode) => (await mappings()).delete(query.name, mode));
}
