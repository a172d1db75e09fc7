// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ClusterTestCheck } from "../../../model/api.gen.ts";
import { useAnswer } from "../../../page/live/answers.ts";
import { ask } from "../../../page/live/api.ts";
import { call, type Sent, unlessMissing } from "../../../page/live/calls.ts";
import { useObserved } from "../../../page/live/observable.ts";
import { cluster, clusterChange } from "../../../page/live/store.ts";
import { confirmed, dateText, twoLines } from "../../../page/objects/common.tsx";
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { hostField } from "../../../page/parts/host_choices.ts";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge } from "../../../page/parts/states.tsx";
import { followTest, inTableOrder, tally } from "../client/follow.ts";
import { advised } from "../../../page/parts/advice.tsx";

const TONES = { passed: "good", failed: "bad", skipped: "off" } as const;

const RUN_TEST: Offer = { label: "Run test", may: "admin", run: showTestForm };

export const TABS: FeatureTabs = {
  tabs: [{
    path: "settings/test",
    title: "Cluster test",
    Screen: LatestTest,
    command: "cluster test",
    keywords: "acceptance hardware validate",
    needs: "admin",
    forms: [[RUN_TEST, "cluster test"]],
  }],
};

function LatestTest(): JSX.Element {
  useObserved(clusterChange);
  const tests = [...cluster.operations.values()].filter(({ op }) => op === "ClusterTest").sort((a, b) =>
    b.started - a.started
  );
  const test = tests.find(({ state }) => state === "running") ?? tests[0];
  const uuid = test?.id ?? "";
  const [checks, setChecks] = useState<readonly ClusterTestCheck[]>([]);
  const follow = async (signal: AbortSignal): Promise<void> => {
    setChecks([]);
    const updates = followTest(
      (offset) => ask("GET /cluster/tests/{uuid}", { uuid, query: { offset }, signal }),
      signal,
    );
    for await (const all of updates) setChecks(inTableOrder(all));
  };
  const { error } = useAnswer(test?.id, (signal) => follow(signal).catch(unlessMissing));
  const cancel = confirmed("Stop", "the test", {
    call: call("DELETE /operations/{uuid}", { uuid }),
    words: ["operation", "cancel", uuid],
    effects: ["Its VMs are deleted."],
    done: "The test was cancelled.",
  });
  return (
    <List
      title="Latest test"
      rows={checks}
      error={error}
      name={({ host, target, check, result }) => `${host} ${target} ${check} ${result}`}
      empty={test?.error?.detail ?? "No results yet. A test tries each host and pool with throwaway VMs."}
      columns={[
        ["Check", ({ check, target }) => twoLines(check, target)],
        !cluster.isAlone && ["Host", ({ host }) => host || "All"],
        ["Result", ({ result }) => <Badge tone={TONES[result]} text={result} />],
        ["Time", ({ ms }) => ms > 0 && `${(ms / 1_000).toFixed(1)} s`],
        ["Detail", ({ detail, remedy }) => twoLines(advised(detail), advised(remedy))],
      ]}
      actions={[test?.state === "running" ? cancel : RUN_TEST]}
    >
      {test && checks.length > 0 && (
        <p class="muted">{dateText(test.started)}, {test.state}: {tally(checks)}</p>
      )}
    </List>
  );
}

async function showTestForm(): Promise<void> {
  const { items, lvm = [], network = [] } = await ask("GET /storage");
  const pools = new Map([...items, ...lvm, ...network].map(({ uuid, path }) => [uuid, path]));
  const hosts = new Map([...cluster.hosts.keys()].map((uuid) => [uuid, cluster.hostName(uuid)]));
  showForm({
    title: "Test the cluster",
    action: "Start",
    initial: { host: "", pool: "", model: "" },
    fields: () => [
      hostField([["", "All"], ...hosts], { isHalf: true }),
      { key: "pool", label: "Pool", options: [["", "All"], ...pools], isHalf: true },
      { key: "model", label: "CPU model", issue: "cpu_model", placeholder: "host-model", isAdvanced: true },
    ],
    plan({ host, pool, model }) {
      const body = { hosts: host ? [host] : [], pools: pool ? [pool] : [], cpu_model: model || undefined };
      const test = call("POST /cluster/tests", { body });
      return {
        // The dialog closes once the test has begun, because the screen shows its progress.
        call: {
          ...test,
          send: () =>
            new Promise<Sent<void>>((resolve, reject) =>
              void test.send(() => resolve({ result: undefined })).catch(reject)
            ),
        },
        words: [
          "cluster",
          "test",
          ...flags({ host: hosts.get(host), pool: pools.get(pool), "cpu-model": model }),
        ],
        effects: ["Small VMs are created, tested and deleted.", "No other VM is touched."],
        done: "The test has started.",
      };
    },
  });
}
