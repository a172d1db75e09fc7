// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import project from "../../../deno.json" with { type: "json" };
import { SERVER_FEATURES } from "../../../lib/features/server.ts";
import { DEPENDENCIES, FEATURE_DEPENDENCIES } from "../../../lib/features/uninstall.ts";
import { NUMBERED_CAPABILITIES } from "../../../lib/model/cluster/numbered_capabilities.ts";
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { parseUninstallArguments } from "../../../lib/setup/uninstall/arguments.ts";
import type { Dependency } from "../../../lib/setup/uninstall/dependency.ts";
import { findAll } from "../../../lib/setup/uninstall/findings.ts";
import type { HostSurvey } from "../../../lib/setup/uninstall/host_survey.ts";
import { ROOT } from "../../../scripts/paths.ts";

/** How many numbered capabilities the previous release has. A downgrade loses the others. */
const PREVIOUS_CAPABILITY_COUNT = 8;

function directoriesIn(path: string): string[] {
  return [...Deno.readDirSync(`${ROOT}/${path}`)].filter((one) => one.isDirectory).map(({ name }) => name)
    .sort();
}

Deno.test("each feature declares what it leaves in the way of an uninstall, or why there is nothing", () => {
  assert.deepEqual(Object.keys(FEATURE_DEPENDENCIES).sort(), directoriesIn("lib/features"));
  for (const [name, declared] of Object.entries(FEATURE_DEPENDENCIES)) assert.ok(declared.length > 0, name);
});

Deno.test("a feature that stores cluster objects declares dependencies", async () => {
  // Their objects mean nothing without virtxd.
  const harmless = ["accounts", "teams"];
  let storing = 0;
  for (const [name, declared] of Object.entries(FEATURE_DEPENDENCIES)) {
    const entry = await Deno.readTextFile(`${ROOT}/lib/features/${name}/server.ts`).catch(() => "");
    if (!entry.includes("objectKinds")) continue;
    storing++;
    assert.equal(typeof declared === "string", harmless.includes(name), name);
  }
  assert.equal(storing, SERVER_FEATURES.filter(({ objectKinds }) => objectKinds).length);
});

Deno.test("each new capability is named by a dependency, which says what a downgrade loses", () => {
  const named = DEPENDENCIES.flatMap(({ capabilities = [] }) => capabilities);
  assert.deepEqual(
    [...new Set(named)].sort(),
    NUMBERED_CAPABILITIES.slice(PREVIOUS_CAPABILITY_COUNT).toSorted(),
  );
});

Deno.test("findAll takes a failed check for an obstacle, unless only a warning depends on it", async () => {
  const fails = () => Promise.reject(new VirtxError("unavailable", "/vms does not answer"));
  const declared = { matters: "libvirt", effect: "It `breaks`." } as const;
  const dependencies: Dependency[] = [
    { ...declared, kind: "obstacle", what: "absent", find: () => Promise.resolve([]) },
    { ...declared, kind: "obstacle", what: "present", find: () => Promise.resolve(["b", "a", "b"]) },
    { ...declared, kind: "warning", what: "always", todo: "Run `this`." },
    { ...declared, kind: "warning", what: "unknown warning", find: fails },
    { matters: "libvirt", kind: "trace", what: "unknown trace", find: fails },
  ];
  const failure = "The check has failed: /vms does not answer";
  assert.deepEqual(await findAll(dependencies, {} as HostSurvey), [
    { kind: "obstacle", what: "present", names: ["a", "b"], effect: "It breaks." },
    { kind: "warning", what: "always", names: [], effect: "It breaks.", todo: "Run this." },
    { kind: "warning", what: "unknown warning", names: [], effect: failure },
    { kind: "obstacle", what: "unknown trace", names: [], effect: failure },
  ]);
});

Deno.test("only backups with encrypted TPM state are said to need virtxd", async () => {
  const backup = (name: string) => ({ pool: "/vms", includes: ["tpm2.permall"], vmdef: { name } });
  const items = [backup("plain"), { ...backup("sealed"), tpm_encrypted: true }];
  const ifSecured = (_route: string, pick: (answer: object) => unknown) => Promise.resolve(pick({ items }));
  const dependencies = DEPENDENCIES.filter(({ what }) => what.includes("TPM state in backups"));
  const findings = await findAll(dependencies, { ifSecured } as unknown as HostSurvey);
  assert.deepEqual(findings.map(({ names }) => names), [["sealed"], ["sealed"]]);
});

Deno.test("parseUninstallArguments reads its flags, and names what is wrong", () => {
  const parse = (line: string) => parseUninstallArguments(line.split(" ").filter((word) => word !== ""));
  const plain = { kind: "uninstall", destination: "libvirt", isDryRun: false, yes: false, json: false };
  assert.deepEqual(parse(""), plain);
  assert.deepEqual(parse("--downgrade=0.7 -y"), { ...plain, destination: PREVIOUS_VERSION, yes: true });
  assert.deepEqual(parse("-o json --dry-run"), { ...plain, isDryRun: true, json: true });
  assert.deepEqual(parse("--bogus -h"), { kind: "help" });
  const mistakes = {
    "--downgrade": /needs 0\.7\.0/,
    "--downgrade 0.6.0": /the only version/,
    "--downgrade --yes": /the only version/,
    "--downgrade=": /the only version/,
    [`--downgrade ${project.version}`]: /the only version/,
    "0.6.0": /takes no argument 0\.6\.0/,
    "--dryrun": /--dry-run/,
    "-o yaml --dry-run": /only supports json/,
    "-o json": /needs --dry-run/,
  };
  for (const [line, pattern] of Object.entries(mistakes)) {
    const request = parse(line);
    assert.match(request.kind === "mistake" ? request.message : request.kind, pattern, line);
  }
});
