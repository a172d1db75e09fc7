// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../../wire/zod.ts";
import type { Cluster } from "../../../cluster/cluster.ts";
import {
  DIGEST,
  DIGEST_RULE,
  StateLineSchema,
  VectorSchema,
  type Want,
  WantsSchema,
} from "../../../wire/origins.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { STATES_PATH, VECTOR_PATH } from "../../../peers/http_peers.ts";
import { respondEmpty, respondJson, respondStream } from "../../../http/respond.ts";
import { encodeStates } from "../../../wire/state_lines.ts";

/** The part of the cluster that other hosts can ask for. */
export type ClusterView = Pick<Cluster, "vector" | "states">;

const VectorQuery = z.object({
  known: z.string().regex(DIGEST, DIGEST_RULE).optional().openapi({
    description: "The digest of the vector that the sender knows",
  }),
});

/** Operations by which hosts repair what gossip has lost. */
export function addClusterOperations(endpoints: Endpoints, cluster: ClusterView): void {
  endpoints.add({
    id: "ClusterVector",
    access: "peer",
    method: "get",
    path: VECTOR_PATH,
    tag: "Between hosts",
    summary: "Get the versions of all hosts' states that this host knows",
    query: VectorQuery,
    answers: {
      200: { description: "The version for each host", schema: VectorSchema },
      204: { description: "The sender knows the same versions" },
    },
  }, ({ query }) => {
    const vector = cluster.vector(query.known ?? "");
    return vector === undefined ? respondEmpty(204) : respondJson(200, vector);
  });

  endpoints.add({
    id: "ClusterStates",
    access: "peer",
    method: "post",
    path: STATES_PATH,
    tag: "Between hosts",
    summary: "Get the states of hosts as this host knows them",
    description: "The answer is a stream of JSON lines, without unknown hosts.",
    body: { schema: WantsSchema, example: [{ uuid: "0b8b3f3a-5b0e-4c43-9b4e-0a4f6f3c2d11" }] },
    readsOnly: true,
    answers: {
      200: {
        description: "One or more lines for each host",
        schema: StateLineSchema,
        type: "application/x-ndjson",
      },
    },
  }, ({ body }) => respondStream(linesOf(cluster, body), "application/x-ndjson"));
}

/** Looks up one host at a time, so that the event loop can do other work in between. */
function* linesOf(cluster: ClusterView, wants: readonly Want[]): Generator<string> {
  for (const want of wants) yield* encodeStates(cluster.states([want]));
}
