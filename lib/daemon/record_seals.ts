// SPDX-License-Identifier: GPL-2.0-or-later
import { RecordSeal } from "../registry/record_seal.ts";
import { SeenNumbers } from "../registry/seen_numbers.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";

/** What signs and checks the records on the shared storage. */
export interface RecordSeals {
  readonly definitions: RecordSeal;
  readonly ha: RecordSeal;
  readonly objects: RecordSeal;
  /** For unfinished changes and migrations of this host. */
  readonly journal: RecordSeal;
  /**
   * To be called when all unfinished work that was stored unsigned is signed. From then on, also after a
   * restart, no unfinished work counts that is not.
   */
  readonly recovered: () => void;
}

/**
 * Returns undefined if this host is not secured.
 * @throws StartFailure
 */
export async function openRecordSeals(
  held: AsyncDisposableStack,
  { credentials, directories, clock, log }: StartContext,
  { hostUuid, cluster }: LocalHost & OtherHosts,
): Promise<RecordSeals | undefined> {
  if (credentials === undefined) return undefined;
  const seen = async (name: string) =>
    held.use(
      await step(
        `can root read and write ${directories.state}?`,
        () => SeenNumbers.open(directories.stateFile(hostUuid, name), log),
      ),
    );
  const seenJournal = await seen("seen-journal.json");
  const seenDefinitions = await seen("seen-definitions.json");
  seenDefinitions.keep();
  const ofAllHosts = {
    credentials,
    clock,
    seen: seenDefinitions,
    isRequired: () =>
      [...cluster.hosts()].every(({ peer }) =>
        peer.capabilities.has("signed_definitions") || peer.uuid === hostUuid
      ),
  };
  return {
    definitions: new RecordSeal({ ...ofAllHosts, kind: "definition" }),
    ha: new RecordSeal({ ...ofAllHosts, kind: "ha" }),
    objects: new RecordSeal({ ...ofAllHosts, kind: "object", isRequired: () => true }),
    journal: new RecordSeal({
      kind: "journal",
      credentials,
      clock,
      seen: seenJournal,
      isRequired: () => seenJournal.isKept,
    }),
    recovered: () => seenJournal.keep(),
  };
}
