// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mappings } from "../../host/mappings.ts";
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import {
  MAPPING_KINDS,
  MAPPING_NAME,
  MAPPING_NAME_RULE,
  sourceProblem,
} from "../../model/cluster/mapping.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { IF_NONE_MATCH, setMode } from "../pipeline/if_match.ts";

/** Loads the mappings of this host. */
export type MappingUseCases = () => Promise<Pick<Mappings, "list" | "set" | "delete">>;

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
    answers: { 200: { description: "Its mappings", schema: ListSchema } },
  }, async () => respondJson(200, { items: await (await mappings()).list() }));

  endpoints.add({
    ...common,
    id: "HostMappingSet",
    access: "admin",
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
    failures: [...common.failures, "stale"],
    dryRun: async ({ body, request }) => (await mappings()).set(body, setMode(request, DRY_RUN)),
  }, async ({ body, request }) => {
    await (await mappings()).set(body, setMode(request));
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    id: "HostMappingDelete",
    access: "admin",
    method: "delete",
    summary: "Delete a host's resource mapping",
    description: "Running guests keep what they have got.",
    query: z.strictObject({ name: FIELDS.name }),
    answers: { 204: { description: "No VM starts with it there any more" } },
    target: ({ uuid, query }) => `${query.name} on ${uuid}`,
    dryRun: async ({ query }) => (await mappings()).delete(query.name, DRY_RUN),
  }, async ({ query }) => {
    await (await mappings()).delete(query.name);
    return respondEmpty(204);
  });
}
