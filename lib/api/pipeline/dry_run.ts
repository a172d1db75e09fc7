// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../http/body.ts";
import { fieldIssue } from "../../model/error.ts";
import { respondEmpty } from "../../http/respond.ts";
import { addWarning } from "../../http/warning.ts";
import { onStorage } from "./on_storage.ts";
import type { Responsive } from "../../posix/files.ts";
import * as z from "../../wire/zod.ts";
import type { Operation, OperationHandler } from "./operation.ts";
import { Message, msg } from "../../model/message.ts";

const PARAMETER = {
  dry_run: z.enum(["true", "false"]).optional().openapi({
    description:
      "true: only check it, and change nothing. The answer is 204, a preview, or the error of the change",
  }),
};
const ONLY_PARAMETER = z.strictObject(PARAMETER);

const PASSED = "With dry_run: nothing speaks against it";

/** The dry run of a change of which nothing can be checked but the request and its sender. */
export const ONLY_THE_REQUEST = (): void => {};

/** The warning for an operation that endangers its VM's guest. A real run gets it from Operations. */
export type RiskOf = (operation: string, vm: string) => Promise<Message | undefined> | undefined;

/** The object that a dry run takes for deleted. @throws VirtxError invalid: it is no dry run */
export function replacedIn(query: Readonly<Record<string, unknown>> | undefined): string | undefined {
  if (typeof query?.replaces !== "string") return undefined;
  if (query.dry_run !== "true") throw invalidRequest([fieldIssue("replaces", msg`needs dry_run=true`)]);
  return query.replaces;
}

/**
 * Gives an operation the parameter `dry_run`, if it has {@link Operation.dryRun}. A dry run never reaches the
 * handler.
 * @param storage the client of a dry run that waits for the storage is answered when that hangs
 */
export function withDryRun<Query extends z.ZodObject, Body extends z.ZodType>(
  operation: Operation<Query, Body>,
  handler: OperationHandler<Query, Body>,
  storage: Responsive,
  riskOf?: RiskOf,
): readonly [Operation<Query, Body>, OperationHandler<Query, Body>] {
  const { dryRun, answers } = operation;
  if (dryRun === undefined) return [operation, handler];
  // The handler does not read the parameter, so its type need not have it.
  const query = (operation.query?.extend(PARAMETER) ?? ONLY_PARAMETER) as unknown as Query;
  const description = answers[204] ? `${answers[204].description}. ${PASSED}` : PASSED;
  return [
    { ...operation, query, answers: { ...answers, 204: { ...answers[204], description } } },
    async (input) => {
      if (input.query.dry_run !== "true") return await handler(input);
      const check = async () => await dryRun(input);
      const needsStorage = operation.failures?.includes("storage");
      const warning = await (needsStorage ? onStorage(storage, msg`make a dry run`, check) : check());
      const risk = await riskOf?.(operation.id, input.uuid);
      if (warning instanceof Response) return addWarning(warning, risk);
      return addWarning(
        addWarning(respondEmpty(204), risk),
        typeof warning === "string" || warning instanceof Message ? warning : undefined,
      );
    },
  ];
}
