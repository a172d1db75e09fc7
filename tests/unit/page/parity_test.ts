// SPDX-License-Identifier: GPL-2.0-or-later
/** Every public operation that changes something reaches both front ends, unless a reason stands here. */
import assert from "node:assert/strict";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };

/** Operation ids, by the reason. */
type Exceptions = Readonly<Record<string, string>>;

const NOT_IN_WEB_UI: Exceptions = {
  "their commands need root on a host": "HostSecure CaBackupRecord",
  "a step of a runbook for a host that has lost its storage": "HaEvict",
  "debugging, with the result on a host or in the guest": "VmDump VmInterrupt LogLevelSet",
  "the VNC console sends keys, and Cancel aborts a migration": "VmKeys VmMigrateAbort",
  "only the client reads these": "StackMemberSet CatalogueSet",
  "it serves the question after Ctrl-C; Cancel ends a batch": "BatchControl",
  "a rolling reboot of the web UI does not wait for its tab": "RollingRebootContinue",
  "it changes nothing, and serves virtx apply": "SecretCompare",
  "it prepares the use of virsh or qemu-img on a host": "BackupUntrack",
  "only virtx apply locks": "StackLock StackLockRenew StackUnlock",
};

const NOT_IN_CLI: Exceptions = {
  "trash empty deletes exactly the entries that it has asked about, one by one": "TrashEmptyAll",
  "debugging of one daemon": "LogLevelSet",
};

interface Described {
  readonly operationId: string;
  readonly "x-virtx-access": string;
}

/** Ids by route. What viewers may call changes nothing, as openapi_test.ts checks. */
const CHANGES: readonly (readonly [route: string, id: string])[] = Object
  .entries<Record<string, Described>>(openapi.paths).flatMap(([path, item]) =>
    Object.entries(item)
      .filter(([method, one]) => method !== "get" && ["operator", "admin"].includes(one["x-virtx-access"]))
      .map(([method, { operationId }]) => [`${method.toUpperCase()} ${path}`, operationId] as const)
  );

const LIB = new URL("../../../lib/", import.meta.url).href;

/** The code that an entry point can load from some directories, without comments and generated tables. */
async function sourcesFrom(entries: readonly string[], within: RegExp): Promise<readonly string[]> {
  const urls = new Set(entries.map((entry) => LIB + entry)), sources: string[] = [];
  for (const url of urls) {
    if (!within.test(url.slice(LIB.length)) || url.endsWith(".gen.ts")) continue;
    const source = (await Deno.readTextFile(new URL(url))).replace(/^\s*(\/\/|\/?\*).*/gm, "");
    for (const [, path = ""] of source.matchAll(/(?:from|import)\s*\(?\s*"(\.[^"]+)"/g)) {
      urls.add(new URL(path, url).href);
    }
    sources.push(source);
  }
  return sources;
}

/** The routes that a file names. A placeholder in a template stands for each word that the file quotes. */
function routesIn(source: string): readonly string[] {
  const words = Array.from(source.matchAll(/"(\w+)"/g), ([, word = ""]) => word);
  return [...source.matchAll(/["`]((?:[A-Z]+|\$\{[^}]*\}) \/[^"`\s]*)["`]/g)].flatMap(([, route = ""]) =>
    route.includes("${") ? words.map((word) => route.replace(/\$\{[^}]*\}/, word)) : route
  );
}

function assertParity(sources: readonly string[], exceptions: Exceptions): void {
  assert.ok(CHANGES.length > 100);
  const used = new Set(sources.flatMap(routesIn));
  const absent = new Set(CHANGES.filter(([route]) => !used.has(route)).map(([, id]) => id));
  const excused = new Set(Object.values(exceptions).flatMap((ids) => ids.split(/\s+/)));
  assert.deepEqual(
    { missing: [...absent.difference(excused)], needlesslyExcused: [...excused.difference(absent)] },
    { missing: [], needlesslyExcused: [] },
  );
}

Deno.test("the web UI can make every change", async () => {
  assertParity(await sourcesFrom(["page/page.tsx"], /^(page|features\/\w+\/web)\//), NOT_IN_WEB_UI);
});

Deno.test("the command line can make every change", async () => {
  assertParity(
    await sourcesFrom(["main.ts"], /^(main.ts|(features\/(\w+\/)?)?(cli|client)|setup|recovery)/),
    NOT_IN_CLI,
  );
});
