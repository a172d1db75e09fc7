// SPDX-License-Identifier: GPL-2.0-or-later
import { useState } from "preact/hooks";
import type { ClusterProblem } from "../../model/api.gen.ts";
import { listed } from "../../std/listed.ts";
import { Ago, Card } from "../parts/basics.tsx";
import { Badge, capitalised, HostLink, VmLink } from "../parts/states.tsx";

const TONES = { critical: "bad", warning: "warn", info: "off" } as const;
const SHOWN = 8;

/** The list of `virtx problem list`. */
export function Problems({ items }: { readonly items: readonly ClusterProblem[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const more = !showsAll && items.length > SHOWN &&
    <button type="button" class="link" onClick={() => setShowsAll(true)}>All {items.length} problems</button>;
  return (
    <Card title="Problems" more={more}>
      <ul class="lines problems">
        {items.slice(0, showsAll ? undefined : SHOWN).map((
          { id, code, severity, subject, hosts, since, reason, remedy },
        ) => (
          <li key={id}>
            <span>
              <Badge tone={TONES[severity]} text={severity} />
            </span>
            <div>
              <p>
                <Subject {...subject} />
                {subject.kind !== "host" && ` on ${listed(hosts.map(({ name }) => name))}`}: {reason}
              </p>
              <p class="muted">{remedy}.</p>
            </div>
            <span class="muted">
              <code>{code}</code>
              <br />
              <Ago time={since} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Subject({ kind, name, uuid = "" }: ClusterProblem["subject"]) {
  if (kind === "host") {
    return (
      <strong>
        Host <HostLink uuid={uuid} />
      </strong>
    );
  }
  if (kind === "vm") {
    return (
      <strong>
        VM <VmLink uuid={uuid} />
      </strong>
    );
  }
  return <strong>{capitalised(kind)} {name}</strong>;
}
