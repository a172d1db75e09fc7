// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import { SECURE_PATH, type SecureRequest, SecureRequestSchema } from "../../../wire/joining.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

/** What makes a host that lets everybody in a member of a secure cluster. */
export interface SecuringUseCases {
  /**
   * What has to be changed on this host first, in lines for people.
   * @param address of this host in the cluster
   * @param self how libvirt names this host
   */
  problems(
    address: string,
    self: { readonly uuid: string; readonly name: string },
  ): Promise<readonly string[]>;
  /** Begins to join. This ends the daemon. @throws VirtxError unavailable */
  join(request: SecureRequest): Promise<void>;
}

const AddressQuery = SecureRequestSchema.pick({ address: true });

/** Operations by which `virtx cluster secure` secures the hosts of an insecure cluster. */
export function addSecuringOperations(
  endpoints: Endpoints,
  securing: SecuringUseCases,
  self: () => { readonly uuid: string; readonly name: string },
): void {
  endpoints.add(
    {
      id: "HostSecureCheck",
      access: "admin",
      method: "get",
      path: SECURE_PATH,
      tag: "Hosts",
      summary: "List what keeps this host from joining a secure cluster",
      description: "Only hosts that run with --insecure have this operation.",
      query: AddressQuery,
      answers: {
        200: {
          description: "What has to be changed on this host first. Nothing if it is ready",
          schema: z.object({ problems: z.array(z.string()) }).openapi("SecureCheck"),
        },
      },
    },
    async ({ query: { address } }) =>
      respondJson(200, { problems: await securing.problems(address, self()) }),
  );

  endpoints.add({
    id: "HostSecure",
    access: "admin",
    method: "post",
    path: SECURE_PATH,
    tag: "Hosts",
    summary: "Have this host join a secure cluster",
    description:
      "Only hosts that run with --insecure have this operation. VMs keep running. If the host cannot join, or " +
      "the others do not, it becomes what it was.",
    body: { schema: SecureRequestSchema },
    answers: { 202: { description: "The host joins, and virtxd is restarted" } },
    failures: ["unavailable"],
    dryRun: async ({ body }) => {
      const problems = await securing.problems(body.address, self());
      if (problems.length > 0) {
        throw new VirtxError("conflict", `Cannot secure this host: ${problems.join("; ")}`);
      }
    },
  }, async ({ body }) => {
    await securing.join(body);
    return respondEmpty(202);
  });
}
