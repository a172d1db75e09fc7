// SPDX-License-Identifier: GPL-2.0-or-later
import { useState } from "preact/hooks";
import { elapsed } from "../../cli/output/human.ts";
import { effectSentences } from "../../model/effect.ts";
import { CANCELLABLE, isAboutVm, objectsText } from "../../model/operation.ts";
import { messageAt, type MessageLike } from "../../model/message.ts";
import { messageOf, request } from "../live/api.ts";
import { parameter, setParameter } from "../live/location.ts";
import type { Operation } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { AuditLink } from "../parts/audit_link.tsx";
import { Ago, Empty, Heading, Note } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { OperationObjects } from "../parts/operation_objects.tsx";
import { tell } from "../parts/overlays.tsx";
import { operationTitle } from "../parts/operation_title.ts";
import { capitalised, HostLink, OperationState, targetText } from "../parts/states.tsx";
import { UserName } from "../parts/user_name.tsx";
import { Advice } from "../parts/advice.tsx";
import { fieldWords, furtherIssues, withFieldWords } from "../parts/issue_texts.ts";

const STATES = ["", "running", "failed", "completed"];
/** How many are shown at first, and how many more by each click. */
const PAGE = 50;

/** What was done in the cluster, and by whom. */
export function OperationsScreen() {
  const [state, search] = [parameter("state"), parameter("q")];
  const words = search.toLowerCase().split(/\s+/);
  const found = cluster.latest.filter((operation) => {
    if (state !== "" && operation.state !== state) return false;
    const { vm, host, by = "" } = operation;
    const objects = isAboutVm(operation)
      ? `${cluster.vmName(vm)} ${operation.vmname ?? ""}`
      : objectsText(operation);
    const text = `${operationTitle(operation)} ${objects} ${cluster.hostName(host)} ${by}`
      .toLowerCase();
    return words.every((word) => text.includes(word));
  });
  return (
    <>
      <Heading title="Operations" beside={<span class="muted">of the last 24 hours</span>} />
      <div class="row">
        <div class="search">
          <Icon name="search" />
          <input
            id="search"
            type="search"
            aria-label="Search the operations"
            placeholder="Operation, VM, host or user"
            autocomplete="off"
            value={search}
            onInput={({ currentTarget }) => setParameter("q", currentTarget.value)}
          />
        </div>
        <div class="segments" role="group" aria-label="State">
          {STATES.map((word) => (
            <button
              key={word}
              type="button"
              aria-pressed={state === word}
              onClick={() => setParameter("state", word)}
            >
              {capitalised(word || "all")}
            </button>
          ))}
        </div>
      </div>
      <OperationTable operations={found} />
      <AuditLink>Details and earlier changes are in the audit log</AuditLink>
    </>
  );
}

/** Operations, each failure with its whole reason. It says whose operations are missing. */
export function OperationTable({ operations }: { readonly operations: readonly Operation[] }) {
  const [shown, setShown] = useState(PAGE);
  const { missing } = cluster.link;
  const away = cluster.hostsByName.filter(({ uuid }) => !cluster.answers(uuid));
  const silent = new Set([...missing ?? [], ...away].map(({ name }) => name));
  return (
    <>
      {silent.size > 0 && <Note tone="warn">Operations of {[...silent].join(", ")} may be missing.</Note>}
      <div class="card">
        {operations.length === 0
          ? <Empty icon="operations" title={missing ? "No operations" : "Asking the hosts…"} />
          : (
            <table class="operations">
              <thead>
                <tr>
                  <th>Operation</th>
                  <th>State</th>
                  {!cluster.isAlone && <th>Host</th>}
                  <th>By</th>
                  <th>Started</th>
                  <th>Duration</th>
                </tr>
              </thead>
              <tbody>{operations.slice(0, shown).map((one) => <Row key={one.id} operation={one} />)}</tbody>
            </table>
          )}
        {operations.length > shown && (
          <p class="bar">
            <button type="button" onClick={() => setShown(shown + PAGE)}>Show older ones</button>
          </p>
        )}
      </div>
    </>
  );
}

function Row({ operation }: { readonly operation: Operation }) {
  const { id, op, vm, host, by, started, ended, error, warning, progress } = operation;
  const { user } = cluster.link;
  const canCancel = cluster.isLive && cluster.may("operator") && cluster.isUnderWay(operation) &&
    (CANCELLABLE.includes(op) || progress !== undefined) && (!user?.scope || by === user.name);
  const cancel = () =>
    void request("DELETE /operations/{uuid}", { uuid: id }).catch((error) => tell("bad", messageOf(error)));
  const remark = error ? failureOf(error) : warning ? messageAt(operation, "warning") : progress?.waitsfor;
  return (
    <tr>
      <th scope="row">
        {operationTitle(operation)} <OperationObjects operation={operation} />
        {targetText(operation)}
        {remark && (
          <p class={operation.state === "failed" ? "problem" : "hint"}>
            <Advice text={remark} vm={cluster.vms.has(vm) ? vm : ""} />
          </p>
        )}
        {effectSentences(operation.effects ?? []).map((text) => (
          <p key={text} class="hint">{capitalised(text)}</p>
        ))}
        {furtherIssues(error?.detail ?? "", error?.errors).map((issue) => (
          <p key={issue.field} class="problem">
            {capitalised(fieldWords(issue.field))} <Advice text={messageAt(issue, "message")} />
          </p>
        ))}
      </th>
      <td>
        <OperationState operation={operation} />
      </td>
      {!cluster.isAlone && (
        <td data-label="Host">
          <HostLink uuid={host} />
        </td>
      )}
      <td data-label="By">
        <UserName id={by} />
      </td>
      <td data-label="Started">
        <Ago time={started} />
      </td>
      <td data-label={ended > 0 ? "Duration" : undefined}>
        {ended > 0
          ? elapsed(ended - started)
          : canCancel && <button type="button" onClick={cancel}>Cancel</button>}
      </td>
    </tr>
  );
}

/** A reworded message finds its commands again by those of its issues. */
function failureOf(error: NonNullable<Operation["error"]>): MessageLike {
  const reworded = withFieldWords(error.detail, error.errors);
  return reworded === error.detail ? messageAt(error, "detail") : reworded;
}
