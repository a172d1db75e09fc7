// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parse } from "yaml";
import { readDefinition } from "../../../lib/cli/definition/read.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { configurationPage } from "../../../scripts/reference/configuration.ts";
import { engineDefectsPage } from "../../../scripts/reference/engine_defects.ts";
import { errorsPage } from "../../../scripts/reference/errors.ts";
import { metricsPage } from "../../../scripts/reference/metrics.ts";
import { problemsPage } from "../../../scripts/reference/problems.ts";
import { uninstallPage } from "../../../scripts/reference/uninstall.ts";
import { vmDefinitionPage } from "../../../scripts/reference/vm_definition.ts";
import { DaemonProcess, daemonStorage } from "../../support/daemon_process.ts";
import { refusalsPage } from "../../lab/support/matrix/refusals.ts";
import { fixture, golden } from "../../support/fixtures.ts";
import { workQueuePage } from "../../../scripts/reference/work_queue.ts";

/** Relative to tests/fixtures. help_test.ts keeps cli.md current. */
const REFERENCE = "../../lib/docs/reference";

Deno.test("the generated reference pages are current", async () => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const address = await daemon.ready();
  const pages = {
    configuration: configurationPage(),
    problems: problemsPage(),
    errors: errorsPage(),
    "engine-defects": engineDefectsPage(),
    refusals: refusalsPage(),
    uninstall: uninstallPage(),
    "work-queue": workQueuePage(),
    metrics: metricsPage(await (await fetch(`${address}/metrics`)).text()),
    "vm-definition": vmDefinitionPage(await (await fetch(`${address}/openapi.json`)).json()),
  };
  for (const [name, text] of Object.entries(pages)) {
    assert.equal(text, golden(`${REFERENCE}/${name}.md`, text));
  }
});

Deno.test("definition files accept the reference's example and know each of its keys", () => {
  const [intro = "", ...sections] = fixture(`${REFERENCE}/vm-definition.md`).split("\n## ");
  const example = parse(/```yaml\n([^`]+)/.exec(intro)?.[1] ?? "");
  assert.equal(readDefinition(example, "the example").memory.total, 4096);
  assert.ok(sections.length > 5);
  for (const section of sections) {
    const [title = ""] = section.split("\n");
    const keys = [...section.matchAll(/^\| `(\w+)`/gm)].map(([, key]) => key);
    const table = Object.fromEntries([...keys, "bogus"].map((key) => [key, null]));
    const value = sections[0]?.includes(`list: [table](#${title})`) ? [table] : table;
    assert.throws(
      () => readDefinition(title === "Top level" ? table : { ...example, [title]: value }, title),
      (error) => {
        assert.ok(error instanceof VirtxError);
        const unknown = error.issues.filter(({ message }) => message.startsWith("is not known"));
        assert.deepEqual(unknown.map(({ field }) => field.split(".").at(-1)), ["bogus"]);
        return true;
      },
    );
  }
});

const TERMS: readonly (readonly [avoid: RegExp, use: string])[] = [
  [/(cluster's|new) authorit/, "CA"],
  [/people/, "users"],
  [/(is|are|was) away/, "unreachable"],
  [/(is|are|not) in order|amiss/, "healthy, degraded"],
  [/heed/, "enforce"],
  [/(?<!\/)figures/, "metrics"],
  [/pools? of (files|volumes)/, "file pool, LVM pool"],
  [/layers?\b/, "overlay"],
  [/saved memory/, "managed save, memory state"],
  [/room\b/, "free space, capacity"],
  [/for good/, "permanently"],
  [/spoiled/, "modified externally"],
  [/your word/, "confirmation"],
  [/defects?\b/, "internal error"],
  [/the prototype/, "openSUSE/virtx"],
  [/audit trail/, "audit log"],
  [/under way/, "in progress"],
];

Deno.test("help, the OpenAPI document and the generated pages use standard terms", () => {
  const pages = ["cli", "configuration", "errors", "metrics", "vm-definition"];
  const paths = ["cli/help.txt", "api/openapi.json", ...pages.map((name) => `${REFERENCE}/${name}.md`)];
  const found = paths.flatMap((path) => {
    const text = fixture(path).replace(/\s+/g, " ");
    return TERMS.flatMap(([avoid, use]) =>
      text.match(new RegExp(`\\b(?:${avoid.source}).{0,40}`, "gi"))?.map((words) =>
        `${path}: "${words}": use ${use}`
      ) ?? []
    );
  });
  assert.deepEqual(found, []);
});
