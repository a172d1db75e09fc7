// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import {
  AUTHORITIES_PATH,
  AuthoritiesSchema,
  RECERTIFICATION_PATH,
  RecertificationSchema,
  type RecertificationState,
} from "../../../wire/recertification.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

/** What replaces the cluster's authority and all certificates. */
export interface RecertificationUseCases {
  /** How far that is. @throws VirtxError unavailable if this host does not have the authority */
  state(): Promise<RecertificationState>;
  /**
   * Begins it, or hurries it if it is under way.
   * @param isUrgent whether clients get no time to learn the new authority
   * @throws VirtxError conflict, unavailable
   */
  begin(isUrgent: boolean, mode?: Mode): Promise<void>;
  /**
   * Has this host trust exactly these authorities, and get its certificates from the first of them.
   * @throws VirtxError unavailable if it cannot yet
   */
  adopt(authorities: string): Promise<void>;
}

const ReplaceQuery = z.strictObject({
  now: z.enum(["true", "false"]).optional().openapi({
    description:
      "Do not give clients a week to fetch the new CA certificate. Those without it must log in again",
  }),
});

/** Operations by which the cluster gets a new authority. @param signer the host that has the present one */
export function addRecertificationOperations(
  endpoints: Endpoints,
  recertification: RecertificationUseCases,
  signer: () => string | undefined,
): void {
  endpoints.add({
    id: "AuthorityReplace",
    access: "admin",
    method: "post",
    path: RECERTIFICATION_PATH,
    tag: "Hosts",
    summary: "Rotate the cluster CA and all certificates",
    description:
      "Service is not interrupted. The response comes once the new CA exists; the hosts then adopt it " +
      "automatically. A request during a rotation changes nothing, but can speed it up.",
    query: ReplaceQuery,
    at: signer,
    answers: { 200: { description: "What the hosts do first", schema: RecertificationSchema } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
    dryRun: ({ query: { now } }) => recertification.begin(now === "true", DRY_RUN),
  }, async ({ query: { now } }) => {
    await recertification.begin(now === "true");
    return respondJson(200, await recertification.state());
  });

  endpoints.add({
    id: "AuthorityReplacement",
    access: "viewer",
    method: "get",
    path: RECERTIFICATION_PATH,
    tag: "Hosts",
    summary: "Get the progress of a CA rotation",
    at: signer,
    answers: { 200: { description: "What the hosts do now", schema: RecertificationSchema } },
    failures: ["unavailable"],
  }, async () => respondJson(200, await recertification.state()));

  endpoints.add({
    id: "AuthoritiesAdopt",
    access: "peer",
    method: "post",
    path: AUTHORITIES_PATH,
    tag: "Between hosts",
    summary: "Have this host renew its certificates if it has other CAs than these",
    description: "It takes the CAs from the host that signs, and not from this request.",
    body: { schema: AuthoritiesSchema },
    answers: { 204: { description: "The host and its libvirt have these CAs" } },
    failures: ["unavailable", "timeout"],
  }, async ({ body: { authorities } }) => {
    await recertification.adopt(authorities);
    return respondEmpty(204);
  });
}
