// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { ROOT } from "../../scripts/paths.ts";
import { Browser } from "../lab/support/browser.ts";
import { sees } from "../lab/support/page_lab.ts";
import { DaemonProcess, daemonStorage } from "../support/daemon_process.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TempDir } from "../support/temp_dir.ts";

/** The only old files that are edited. */
const LISTS = [
  { file: "lib/features/server.ts", name: "notesFeature", from: "./notes/server.ts" },
  { file: "lib/features/cli.ts", name: "NOTES_CLI", from: "./notes/cli.ts" },
  { file: "lib/page/page.tsx", name: "NOTES_WEB", from: "../features/notes/web/index.ts" },
];

Deno.test("a feature adds an object kind, a route, a command and a tab by changing three old files", async (t) => {
  const step = dependentSteps(t);
  await using project = await TempDir.create();
  const sources = ["deno.json", "deno.lock", "main.ts", "LICENSE", "README.md", "lib", "scripts", "tests"];
  await must(["cp", "--recursive", ...sources, project.path], { cwd: ROOT });
  await must([
    "cp",
    "--recursive",
    `${ROOT}/tests/fixtures/sample_feature`,
    project.at("lib/features/notes"),
  ]);
  for (const { file, name, from } of LISTS) {
    const source = await Deno.readTextFile(project.at(file));
    const edited = source.replace(/^import /m, `import { ${name} } from "${from}";\n$&`)
      .replace(/^\];/m, `  ${name},\n$&`);
    await Deno.writeTextFile(project.at(file), edited);
  }
  await must([Deno.execPath(), "task", "build"], { cwd: project.path, timeoutMs: 600_000 });

  const executable = project.at("dist/virtxd");
  await using storage = await daemonStorage({ forExecutable: true });
  await using daemon = DaemonProcess.spawn(storage, [], [], executable);
  const url = await daemon.ready();
  const read = async (path: string) => await (await fetch(url + path)).json();

  await step("its command stores an object through its route", async () => {
    await must([executable, "note", "update", "rack7", "Mind the cables", "--server", url]);
    assert.deepEqual((await read("/objects/notes/rack7")).spec, { name: "rack7", text: "Mind the cables" });
  });

  await step("its tab shows the object", async () => {
    await using browser = await Browser.start();
    const page = await (await browser.person(url)).newPage();
    await page.goto("/");
    await page.getByRole("link", { name: "Settings" }).click();
    await page.getByRole("link", { name: "Notes" }).click();
    await sees(page, "Mind the cables");
  });
});
