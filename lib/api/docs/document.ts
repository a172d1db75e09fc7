// SPDX-License-Identifier: GPL-2.0-or-later
import { OpenApiGeneratorV31, OpenAPIRegistry, type RouteConfig } from "@asteasolutions/zod-to-openapi";
import type { Tag } from "../pipeline/operation.ts";
import { type OpenApiDocument, operationsOf } from "./openapi.ts";
import { withPlainSchemas } from "./plain_schemas.ts";

const ABOUT =
  "The API of a virtxd cluster. Every host answers for the whole cluster: it forwards requests for VMs of " +
  "other hosts. If the\n" +
  "other host cannot be reached the status is 502, if it is unknown or not active 503, and if it does " +
  "not answer in time 504.\n\n" +
  "After a change, the host that answered shows its result in all reads.\n\n" +
  "The header X-VirtX-Effects of a change or its dry run is a JSON list of Effect: what VMs gain or lose.\n\n" +
  "Each change is an operation with an id (X-VirtX-Operation). Any host reports its outcome. With " +
  "Prefer: respond-async the\n" +
  "answer comes at once, and with an Idempotency-Key a request can be repeated safely.\n\n" +
  "Enumerations are integers, sizes are in MiB, and times are UTC milliseconds since the epoch. An empty " +
  "string or 0 means\n" +
  '"unset". Errors are problem details (RFC 9457), with a `code` for programs. X-Request-Id identifies ' +
  "a request in the logs\n" +
  "of all hosts; clients can choose it.\n\n" +
  "X-VirtX-Stale and X-VirtX-Cluster-Stale say for how many seconds libvirt or Serf has been " +
  "unavailable. What the answer says\n" +
  "of this host's VMs, or of other hosts, is then from memory. X-VirtX-Incomplete says why VMs may be " +
  "missing, for example\n" +
  "because the host has just started. Until it knows all VMs, it answers 503 with Retry-After for an " +
  "unknown VM instead of 404.\n" +
  "The `conditions` of a host are its faults: of virtxd, libvirt, storage or Serf. HEAD works wherever " +
  "GET does.\n\n" +
  "Later versions only add operations, fields and values, so a client should ignore what it does not " +
  "know. What is to go is\n" +
  "marked `deprecated` for two releases before. A request with an unknown field or parameter is " +
  "refused.\n\n" +
  "`x-virtx-access` is the role that an operation needs: viewer, operator or admin, each of which may do " +
  "what those before it may\n" +
  "do. In a secured cluster, requests over the network need a token (Authorization: Bearer …), which " +
  "`virtx token create` makes.\n" +
  "At hosts with the setting `client-ca`, a client certificate that was registered in that way counts " +
  "for requests without that header.\n" +
  "Without a valid one the answer is 401, and 403 if its role is too low. Everybody may call `public` " +
  "operations, and only other\n" +
  "hosts call `peer` operations.";

/** The groups of operations, in the order in which they are shown. */
const TAGS: Readonly<Record<Tag, string>> = {
  "VMs": "Define, start, change and migrate virtual machines",
  "Hosts": "The hosts of the cluster, their settings and their maintenance",
  "Operations": "What became of a change, and the events of the cluster",
  "Images": "Disk images from which VMs are made",
  "Snapshots": "Earlier states of the disks of a VM",
  "Backups": "Copies of VMs, and their restoration",
  "Trash": "Deleted VMs and disks that can still be restored",
  "Storage": "Pools, LUNs and leases",
  "Networks": "Managed networks and firewall groups",
  "Replication": "Copies of VMs in another cluster, and moving the VMs there",
  "High availability": "Restarts of VMs after a crash or the loss of their host",
  "Tokens": "Who may use the cluster",
  "Service": "The daemon that answers",
  "Between clusters":
    "What remotes and vaults ask other clusters, with their own keys. Programs have no use for it",
  "Between hosts": "What hosts ask each other. Programs have no use for it",
};

/** The OpenAPI 3.1 document of these operations. */
export function documentOf(operations: readonly RouteConfig[], version: string): OpenApiDocument {
  const registry = new OpenAPIRegistry();
  registry.registerComponent("securitySchemes", "token", {
    type: "http",
    scheme: "bearer",
    description: "A token of `virtx token create`. Only secured clusters need one",
  });
  for (const operation of operations) registry.registerPath(operation);
  const generated = new OpenApiGeneratorV31(registry.definitions).generateDocument({
    openapi: "3.1.0",
    info: {
      title: "virtxd",
      version,
      description: ABOUT,
      license: { name: "GPL-2.0-or-later", identifier: "GPL-2.0-or-later" },
    },
    servers: [{ url: "/", description: "Any host of the cluster" }],
    security: [{ token: [] }],
  });
  // The library's type allows all of OpenAPI. describeOperation uses only our part of it.
  const document = withPlainSchemas(generated as unknown as OpenApiDocument);
  const used = new Set(operationsOf(document).flatMap(({ tags }) => tags));
  const tags = Object.entries(TAGS).map(([name, description]) => ({ name, description }));
  return { ...document, tags: tags.filter(({ name }) => used.has(name)) };
}
