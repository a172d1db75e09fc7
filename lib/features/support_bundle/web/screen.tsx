// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ask } from "../../../page/live/api.ts";
import { download } from "../../../page/parts/download.ts";
import { cluster } from "../../../page/live/store.ts";
import { confirmed } from "../../../page/objects/common.tsx";
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { List } from "../../../page/parts/list.tsx";
import { collectBundle, type Gap, PRIVACY_NOTE } from "../client/bundle.ts";
import { screen } from "../../../page/remedies/kinds.ts";

const FILE = "virtx-support.tar.gz";

export const TABS: FeatureTabs = {
  remedies: { "support-bundle": screen("Support bundle", "settings/support") },
  tabs: [{
    path: "settings/support",
    title: "Support bundle",
    Screen: SupportBundle,
    command: "support-bundle",
    keywords: "logs diagnostics bug report doctor",
    needs: "admin",
  }],
};

function SupportBundle(): JSX.Element {
  const [gaps, setGaps] = useState<readonly Gap[]>([]);
  const download = confirmed("Download", "a support bundle", {
    call: { send: async (report) => ({ result: setGaps(await save(report)) }) },
    words: ["support-bundle", FILE],
    effects: [PRIVACY_NOTE],
    done: `${FILE} was saved.`,
  });
  return (
    <List
      title="Support bundle"
      rows={gaps}
      name={({ name }) => name}
      empty="One file for a bug report, with the versions, problems, settings and logs of all hosts."
      columns={[["Not collected", ({ name }) => name], ["Reason", ({ reason }) => reason]]}
      actions={[download]}
    />
  );
}

async function save(report: (progress: string) => void): Promise<readonly Gap[]> {
  const { archive, gaps } = await collectBundle({
    hosts: [...cluster.hosts.keys()].map((uuid) => ({ uuid, name: cluster.hostName(uuid) })),
    readCluster: (route, timeoutMs) => ask(route, { signal: AbortSignal.timeout(timeoutMs) }),
    readHost: (uuid, timeoutMs) =>
      ask("GET /hosts/{uuid}/support", { uuid, signal: AbortSignal.timeout(timeoutMs) }),
    client: navigator.userAgent,
    now: Date.now(),
    report,
  });
  download(FILE, new Blob([archive], { type: "application/gzip" }));
  return gaps;
}
