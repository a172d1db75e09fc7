// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { age, amount, counted } from "../../../cli/output/human.ts";
import type { ServerOverview } from "../../../model/api.gen.ts";
import { problemTitle } from "../../../model/problem_codes.ts";
import { byWording, type Group, subjectNames, subjectsText } from "../../../model/problem_groups.ts";
import { ask } from "../../../page/live/api.ts";
import { useListed } from "../../../page/live/listed.ts";
import { twoLines } from "../../../page/objects/common.tsx";
import { Note } from "../../../page/parts/basics.tsx";
import { List, take } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { VmState } from "../../../page/parts/vm_state.tsx";
import { type GroupedProblem, problemGroupsOn, vmsOn } from "../client/overview.ts";

const REFRESH_MS = 5_000;
const REASONS_SHOWN = 5;
const TONES = { critical: "bad", warning: "warn", info: "off" } as const;

export function AllServers(): JSX.Element {
  const { value, error } = useListed("GET /remote-overview", {}, REFRESH_MS);
  const servers = value?.items;
  const problems = servers && problemGroupsOn(servers);
  return (
    <>
      <List
        title="Servers"
        rows={servers}
        error={error}
        name={({ name }) => name}
        id={({ name, local }) => `${local} ${name}`}
        empty=""
        columns={[
          [
            "Server",
            ({ name, local }) =>
              twoLines(<Way server={name} local={local} text={name} />, local && "You are here"),
          ],
          [
            "State",
            (server) => twoLines(<Health server={server} />, capitalised(server.error || server.incomplete)),
          ],
          ["VMs", ({ vms, error }) => !error && vms.length],
        ]}
      >
        {servers?.length === 1 && (
          <Note tone="warn">
            No remote is shared with this server. Share it there, under Replication, Remotes.
          </Note>
        )}
      </List>
      {!!problems?.length && (
        <List
          title="Problems"
          rows={problems}
          name={([{ server, code, subject }]) => `${server} ${code} ${subject.name}`}
          empty=""
          columns={[
            ["Problem", (group) => <ProblemText group={group} />],
            ["Server", ([{ server, local }]) => <Way server={server} local={local} text={server} />],
            [
              "Severity",
              ([{ severity, muted }]) => (
                <Badge
                  tone={muted ? "off" : TONES[severity]}
                  text={muted ? `${severity}, muted` : severity}
                />
              ),
            ],
            ["Since", ([{ since }]) => `${age(since, Date.now())} ago`],
          ]}
        />
      )}
      <List
        title="VMs"
        rows={servers && vmsOn(servers)}
        name={({ name, server }) => `${name} on ${server}`}
        id={({ uuid, server }) => `${server} ${uuid}`}
        empty="None of these servers has a VM."
        columns={[
          [
            "VM",
            ({ uuid, name, server, local }) => <Way server={server} local={local} vm={uuid} text={name} />,
          ],
          ["Server", ({ server }) => server],
          ["State", ({ runstate }) => <VmState vm={{ runstate, lastrunstate: runstate }} />],
          ["Size", ({ vcpus, memory }) => counted(vcpus, "vCPU") + (memory ? `, ${amount(memory)}` : "")],
        ]}
      />
    </>
  );
}

function ProblemText({ group }: { readonly group: Group<GroupedProblem> }): JSX.Element {
  const [{ code, title = problemTitle(code), subject }] = group;
  const what = group.length > 1 ? subjectsText(group) : subject.name;
  return (
    <>
      {what ? `${title}: ${what}` : title}
      {byWording(group).slice(0, REASONS_SHOWN).map((same) => (
        <span class="hint" key={same[0].subject.name}>
          {group.length > 1 ? `${subjectNames(same, 3)}: ${same[0].reason}` : capitalised(same[0].reason)}
        </span>
      ))}
    </>
  );
}

function Health({ server }: { readonly server: ServerOverview }): JSX.Element {
  const faults = problemGroupsOn([server]).map(([first]) => first).filter(({ severity }) =>
    severity !== "info"
  );
  if (server.error) return <Badge tone="unknown" text="unknown" />;
  if (faults.length === 0) return <Badge tone="good" text="OK" />;
  return <Badge tone={TONES[faults[0]?.severity ?? "warning"]} text={counted(faults.length, "problem")} />;
}

interface WayProps {
  readonly server: string;
  readonly local: boolean;
  readonly vm?: string;
  readonly text: string;
}

/** Leads to a server or one of its VMs. A remote's link works once, so it is only fetched on a click. */
function Way({ server, local, vm, text }: WayProps): JSX.Element {
  if (local) return <a href={`/ui/${vm ? `vms/${vm}` : ""}`}>{text}</a>;
  const run = async (): Promise<void> =>
    location.assign((await ask("POST /remotes/{name}/login", { name: server, body: { vm } })).url);
  return (
    <button type="button" class="link" onClick={() => take({ label: text, may: true, run })}>{text}</button>
  );
}
