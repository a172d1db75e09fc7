// SPDX-License-Identifier: GPL-2.0-or-later
/** Problems as lines: a title, one sentence, and one button at the right. The rest is folded. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ClusterProblem } from "../../model/api.gen.ts";
import { Message, messageAt, msg } from "../../model/message.ts";
import { byWording, type Group, groupProblems, subjectNames } from "../../model/problem_groups.ts";
import { listed } from "../../std/listed.ts";
import { Advice } from "../parts/advice.tsx";
import { Ago, Card } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { Badge, capitalised, HostLink, VmLink } from "../parts/states.tsx";
import type { Concern, ProblemsProps } from "./concern.ts";
import { MuteButton, MuteNote } from "./problem_mutes.tsx";
import { poolId } from "../../model/storage/pool.ts";

const TONES = { critical: "bad", warning: "warn", info: "off" } as const;
const SEVERITIES = Object.keys(TONES);
const LINES_SHOWN = 5;
const SUBJECTS_NAMED = 4;
const REASONS_SHOWN = 3;
const MEMBERS_PER_PAGE = 20;

/** The worst come first. @param vm the VM whose page this is, which the lines need not name */
export function ProblemList(
  { problems, concerns, vm }: ProblemsProps & { readonly vm?: string },
): JSX.Element {
  const [showsAll, setShowsAll] = useState(false);
  const groups = vm ? problems.map((problem) => [problem] as const) : groupProblems(problems);
  const lines = [
    ...groups.map((group) => {
      const [first] = group;
      return {
        severity: first.severity,
        isMuted: first.muted !== undefined,
        line: group.length > 1
          ? <MergedLine key={`all ${first.id}`} all={group} />
          : <ProblemLine key={first.id} problem={first} hidesSubject={!!vm && first.subject.uuid === vm} />,
      };
    }),
    ...concerns.map((one) => ({
      severity: one.severity,
      isMuted: false,
      line: <ConcernLine key={one.id} {...one} />,
    })),
  ].sort((a, b) =>
    Number(a.isMuted) - Number(b.isMuted) || SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)
  );
  const more = !showsAll && lines.length > LINES_SHOWN &&
    <button type="button" class="link" onClick={() => setShowsAll(true)}>All {lines.length} problems</button>;
  return (
    <Card title="Problems" more={more}>
      <ul class="lines problems">
        {lines.slice(0, showsAll ? undefined : LINES_SHOWN).map(({ line }) => line)}
      </ul>
    </Card>
  );
}

function Severity(
  { severity, isMuted = false }: Pick<Concern, "severity"> & { readonly isMuted?: boolean },
): JSX.Element {
  return (
    <span>
      <Badge tone={isMuted ? "off" : TONES[severity]} text={isMuted ? "muted" : severity} />
    </span>
  );
}

function ConcernLine({ severity, text, since }: Concern): JSX.Element {
  return (
    <li>
      <Severity severity={severity} />
      <div>
        <p>{text}</p>
      </div>
      {since !== undefined && (
        <span class="muted">
          <Ago time={since} />
        </span>
      )}
    </li>
  );
}

function ProblemLine(
  { problem, hidesSubject = false, isMember = false }: {
    readonly problem: ClusterProblem;
    readonly hidesSubject?: boolean;
    /** Whether it stands below a merged line, which has the severity. */
    readonly isMember?: boolean;
  },
): JSX.Element {
  const { title, code, severity, since, subject, hosts, causes = [] } = problem;
  const [isOpen, setOpen] = useState(false);
  const reason = messageAt(problem, "reason");
  const remedy = messageAt(problem, "remedy");
  return (
    <li data-code={code}>
      {isMember ? <span /> : <Severity severity={severity} isMuted={!!problem.muted} />}
      <div>
        <p class="about">
          <button type="button" class="title" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            <strong>{title ?? code}</strong>
            <Icon name="chevron" />
          </button>
          {!hidesSubject && subject.name && (
            <span>
              <Subject {...subject} isBare={subject.kind === "vm"} />
            </span>
          )}
        </p>
        <p class={isOpen ? "" : "brief"}>
          <Advice
            text={asSentence(reason, subject.name)}
            about={subject}
            {...!isOpen && { part: "sentence" }}
          />
        </p>
        <MuteNote problem={problem} />
        {isOpen && (
          <>
            {causes.length > 1 && causes.map((cause) => (
              <p key={cause.id} class="hint">
                <Ago time={cause.since} />:{" "}
                <Advice text={messageAt(cause, "reason")} about={subject} part="sentence" />
              </p>
            ))}
            {remedy.text && (
              <p>
                <Advice text={msg`${remedy}.`} about={subject} />
              </p>
            )}
            <p class="hint">
              Found {since !== undefined && <Ago time={since} />} on {listed(hosts.map(({ name }) => name))} ·
              {" "}
              <code>{code}</code>
              <MuteButton problems={[problem]} />
            </p>
          </>
        )}
      </div>
      {!isOpen && (
        <span class="remedies">
          <Advice text={reason} more={remedy} about={subject} part="button" />
        </span>
      )}
    </li>
  );
}

/** Capitalises a message, unless it begins with a name. */
function asSentence(message: Message, subject: string): Message {
  const { text, subjects } = message;
  const names = [subject, ...subjects.map(({ name }) => name)];
  const isName = !/^(?!virtxd? |libvirt )[a-z]+ /.test(text) ||
    names.some((name) => text.startsWith(`${name} `));
  return isName ? message : new Message(capitalised(text), message);
}

/** Problems with one cause. It opens to a line for each, since each has its own button. */
function MergedLine(
  { all }: { readonly all: Group<ClusterProblem> },
): JSX.Element {
  const [first] = all;
  const wordings = byWording(all);
  const [shown, setShown] = useState(0);
  const subjects = [...new Map(all.map(({ subject }) => [subject.uuid ?? subject.name, subject]))];
  return (
    <>
      <li data-code={first.code}>
        <Severity severity={first.severity} isMuted={!!first.muted} />
        <div>
          <strong>{first.title ?? first.code}</strong>
          <p class="brief">
            {subjects.slice(0, SUBJECTS_NAMED).map(([key, subject], at) => (
              <span key={key}>
                {at > 0 && ", "}
                <Subject {...subject} isBare />
              </span>
            ))}
            {subjects.length > SUBJECTS_NAMED && ` and ${subjects.length - SUBJECTS_NAMED} more`}
          </p>
          {wordings.slice(0, REASONS_SHOWN).map((same) => (
            <p key={same[0].id} class="brief">
              {wordings.length > 1 && `${subjectNames(same, 1)}: `}
              <Advice
                text={asSentence(messageAt(same[0], "reason"), same[0].subject.name)}
                about={same[0].subject}
                part="sentence"
              />
            </p>
          ))}
          <MuteNote problem={first} />
          {shown > 0 && (
            <p class="hint">
              <code>{first.code}</code>
              <MuteButton problems={all} />
            </p>
          )}
        </div>
        <span class="remedies">
          <button
            type="button"
            aria-expanded={shown > 0}
            onClick={() => setShown(shown > 0 ? 0 : MEMBERS_PER_PAGE)}
          >
            {shown > 0 ? "Hide" : "Show"} all {all.length}
          </button>
        </span>
      </li>
      {all.slice(0, shown).map((problem) => <ProblemLine key={problem.id} problem={problem} isMember />)}
      {shown > 0 && shown < all.length && (
        <li>
          <span />
          <button type="button" onClick={() => setShown(shown + MEMBERS_PER_PAGE)}>Show more</button>
        </li>
      )}
    </>
  );
}

function Subject(
  { kind, name, uuid = "", isBare }: ClusterProblem["subject"] & { readonly isBare: boolean },
): JSX.Element {
  const noun = capitalised(kind);
  const link = kind === "host"
    ? <HostLink uuid={uuid} />
    : kind === "vm"
    ? <VmLink uuid={uuid} knownAs={name} />
    : kind === "pool"
    ? <a href={`/ui/storage/pools/${poolId(name)}`}>{name}</a>
    : shortName(kind, name);
  return <>{!isBare && kind !== "object" && `${noun} `}{link || noun}</>;
}

/** An object's name begins with its kind, as in backup-jobs/nightly, which the title already says. */
function shortName(kind: string, name: string): string {
  return kind === "object" ? name.replace(/^[^/]*\//, "") : name;
}
