// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { sanitizeLines } from "../../../cli/output/sanitize.ts";
import type { LogTail } from "../../../model/api.gen.ts";
import { useAnswer } from "../../../page/live/answers.ts";
import { ask } from "../../../page/live/api.ts";
import type { HostRow, VmRow } from "../../../page/live/messages.ts";
import { cluster } from "../../../page/live/store.ts";
import { Card, Note, type Parent } from "../../../page/parts/basics.tsx";
import { CommandLine, CopyButton, vmWords } from "../../../page/parts/command_line.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { Field } from "../../../page/parts/forms.tsx";
import { DEFAULT_LOG_LINES, MAX_LOG_LINES } from "../model/logs.ts";

const LINE_CHOICES = [DEFAULT_LOG_LINES, 1_000, MAX_LOG_LINES].map((count) =>
  [`${count}`, `Last ${count}`] as const
);
const LEVEL_CHOICES = [["", "All"], ["warn", "Warnings and errors"], ["error", "Errors"]] as const;

export function HostLog({ host: { uuid, name } }: { readonly host: HostRow }): JSX.Element {
  const [level, setLevel] = useState("");
  return (
    <Log
      title="Log of virtxd"
      words={["host", "log", name, ...flags({ level })]}
      read={(lines, signal) =>
        ask("GET /hosts/{uuid}/log", { uuid, query: { lines, ...level && { level } }, signal })}
    >
      <Field label="Level" options={LEVEL_CHOICES} value={level} set={setLevel} />
    </Log>
  );
}

export function QemuLog({ vm }: { readonly vm: VmRow }): JSX.Element {
  return (
    <Log
      key={vm.host}
      title={`QEMU log on ${cluster.hostName(vm.host)}`}
      words={["vm", "qemu-log", ...vmWords([vm])]}
      read={(lines, signal) => ask("GET /vms/{uuid}/qemu/log", { uuid: vm.uuid, query: { lines }, signal })}
    />
  );
}

interface LogProps extends Parent {
  readonly title: string;
  /** The equivalent command. The log is read again when it changes. */
  readonly words: readonly string[];
  readonly read: (lines: string, signal: AbortSignal) => Promise<LogTail>;
}

/** It does not refresh by itself, which would move the text under the reader. */
function Log({ title, words, read, children }: LogProps): JSX.Element {
  const [lines, setLines] = useState(`${DEFAULT_LOG_LINES}`);
  const [search, setSearch] = useState("");
  const [refreshes, setRefreshes] = useState(0);
  const { value, error, isOutdated } = useAnswer([words, lines, refreshes], (signal) => read(lines, signal));
  const text = useMemo(() => {
    const wanted = search.trim().toLowerCase();
    return sanitizeLines(value?.lines.filter((line) => line.toLowerCase().includes(wanted)).join("\n") ?? "");
  }, [value, search]);
  const box = useRef<HTMLPreElement>(null);
  useLayoutEffect(() => void box.current?.scrollTo(0, box.current.scrollHeight), [text]);
  const tools = (
    <div class="row">
      {text && <CopyButton text={text} what="log" />}
      <button type="button" onClick={() => setRefreshes(refreshes + 1)}>Refresh</button>
    </div>
  );
  return (
    <Card title={title} more={tools}>
      <div class="stack log" aria-busy={isOutdated}>
        <div class="log-filters">
          {children}
          <Field label="Lines" options={LINE_CHOICES} value={lines} set={setLines} />
          <Field label="Search these lines" value={search} set={setSearch} />
        </div>
        {error ? <Note tone="bad">{error}</Note> : (
          <pre
            ref={box}
            role="region"
            aria-label={title}
            tabIndex={0}
          >{text || (value ? "No entries." : "Loading…")}</pre>
        )}
        {text && value?.source === "memory" && (
          <p class="muted">
            These are the latest entries since virtxd started. The journal is not available.
          </p>
        )}
        <CommandLine words={[...words, ...flags({ lines })]} />
      </div>
    </Card>
  );
}
