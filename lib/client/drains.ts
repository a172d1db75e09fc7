// SPDX-License-Identifier: GPL-2.0-or-later
import type { Drain, DrainOptions } from "../model/api.gen.ts";
import type { Cluster } from "./cluster.ts";
import { readAs } from "./read.ts";
import { requestFor } from "./routes.ts";

/** Puts a host into maintenance. Resolves when its drain has begun. */
export async function beginDrain(cluster: Cluster, uuid: string, body: DrainOptions): Promise<Drain> {
  return readAs("Drain", (await cluster.change(requestFor("POST /hosts/{uuid}/drain", { uuid, body }))).body);
}

/** Ends the maintenance of a host. Resolves when it has begun to restore its VMs. */
export async function beginResume(cluster: Cluster, uuid: string, bringback: boolean): Promise<Drain> {
  const request = requestFor("DELETE /hosts/{uuid}/drain", { uuid, query: { bringback } });
  return readAs("Drain", (await cluster.change(request)).body);
}
