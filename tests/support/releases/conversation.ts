// SPDX-License-Identifier: GPL-2.0-or-later
/** Records what the hosts of a release say to each other. */
import { buildIn, checkOut } from "../../../scripts/checkout.ts";
import { must } from "../../../scripts/command.ts";
import { CliHost } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import type { Said } from "../host_conversation.ts";
import { ENROL, logIn, recoveryCode } from "./account_lines.ts";
import { linesOf, type Overheard, TAP_FILE } from "./peer_tap.ts";
import { shapeOf } from "./shape.ts";
import { CREATE } from "./stored_state.ts";

export interface Conversation {
  /** The release's own hostConversation, whose values are the same in every run. */
  readonly staged: readonly Said[];
  /** From two real hosts. */
  readonly overheard: readonly Overheard[];
}

const PRINT_STAGED = `import { hostConversation } from "./tests/support/host_conversation.ts";
console.log(JSON.stringify(await hostConversation()));`;

/** A build only sees lib/. At this depth, the import of the copy stays right. */
const TAP = "lib/peers/tap/peer_tap.ts";

/** They run on the host that does not hold the CA, and mostly concern the other. Add lines for new routes. */
const LINES: readonly string[] = `
virtx host set virt1 --tags ssd --failure-domain rack1
virtx token create ci --role operator --tag team=blue && virtx token revoke ci
echo recorded-secret | virtx secret set seed --cloud-init password
virtx user invite ada --role operator &> ada.invited && ${ENROL} && ${logIn(recoveryCode(1))}
virtx network create lan --no-nat && virtx firewall create web --in tcp:80 && virtx firewall address-set create office 192.0.2.1
virtx notify add ops smtp://127.0.0.1:9 --to ops@example.org --only ha_restart
${CREATE} web --host virt1 --net bridge=br0 --tag team=blue --tpm --start
virtx snapshot create web first && virtx vm backup web && virtx vm isolate web
virtx problem list; virtx problem mute vm_isolated:web --for 7d --note known
virtx backup job create night --vm web --pool /vms --schedule '0 0 29 2 *'
virtx snapshot job create leap --vm web --schedule '0 0 29 2 *' --keep-last 1
virtx vm migrate web --host virt2 && virtx vm migrate web --host virt1
virtx vm kill web --yes && virtx ha enable web --class home --accept-no-watchdog && virtx vm migrate web --host virt2
! virtx vm pause web
virtx storage check; virtx storage list && virtx operation list && virtx audit --vm web
virtx host cordon virt1 --reason retired && virtx host get virt1 && virtx host uncordon virt1
virtx remote invite spare --address 127.0.0.1:9 && virtx replica list
virtx cluster status; virtx cluster verify; virtx cluster recertify --now
virtx ha disable web && virtx vm delete web --storage --yes
`.trim().split("\n");

export async function recordConversation(commit: string): Promise<Conversation> {
  await using source = await checkOut(commit);
  const { directory } = source;
  const staged = await must([Deno.execPath(), "eval", PRINT_STAGED], { cwd: directory, timeoutMs: 600_000 });
  await must(["install", "-D", `${import.meta.dirname}/peer_tap.ts`, `${directory}/${TAP}`]);
  await Deno.writeTextFile(
    `${directory}/lib/peers/peer_client.ts`,
    `import tap from "${directory}/${TAP}";\ntap(PeerClient.prototype);\n`,
    { append: true },
  );
  const overheard = await overhear(await buildIn(directory));
  return { staged: JSON.parse(staged), overheard };
}

async function overhear(executable: string): Promise<readonly Overheard[]> {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, { executable });
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster, 2);
  for (const line of LINES) {
    await desk.must(line);
    await cluster.agreed();
  }
  const texts = await Promise.all(cluster.numbers.map((n) => cluster.host(n).exec(["cat", TAP_FILE])));
  return withoutRepetitions(linesOf<Overheard>(texts.join("")));
}

/** Keeps an exchange only if it has a field or keyword that its route has not had before. */
function withoutRepetitions(all: readonly Overheard[]): readonly Overheard[] {
  const seen = new Set<string>();
  const news = all.filter(({ request, status, sent, answered }) => {
    const route = request.replace(/\?.*/, "").replaceAll(/[\da-f-]{36}/g, "*");
    const before = seen.size;
    for (const fact of shapeOf(JSON.stringify({ sent, answered }))) seen.add(`${route} ${status} ${fact}`);
    return seen.size > before;
  });
  // The keys of the lab are worthless, but would alarm those who scan a repository for them.
  return news.filter(({ sent, answered }) => !JSON.stringify([sent, answered]).includes("PRIVATE KEY"));
}
