// SPDX-License-Identifier: GPL-2.0-or-later
/** -o json and -o yaml over the whole command table. tests/long/cli_documents_test.ts has the lab part. */
import assert from "node:assert/strict";
import { PRESET_COMMANDS } from "../../../lib/cli/commands/preset.ts";
import type { Runner } from "../../../lib/cli/core/command.ts";
import { ApiClient } from "../../../lib/http/client.ts";
import { until } from "../../../scripts/lab/until.ts";
import { BMC_PASSWORD, BMC_USER, emptyMachine, RedfishBmc } from "../../support/bmc.ts";
import {
  checkDocument,
  DOCUMENT_FORMATS,
  DRIVER_CASES,
  fieldAt,
  LAB_CASES,
  LOST_HOST_CASES,
  SCENE_CASES,
} from "../../support/cli_documents.ts";
import { commandNamed, replaced, runInProcess } from "../../support/cli_in_process.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";

/** Commands without a case, and why. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  "vm ssh": "the output is the guest's",
  "vm exec": "the output is the guest's",
  "vm cp": "the output is scp's",
  "provider serve": "the output is the plugin protocol's handshake",
  "vm watch": "a stream; see below",
  "event tail": "a stream; see below",
};

/** An image catalogue: the index and the products in one. */
const STREAMS = {
  index: { images: { datatype: "image-downloads", path: "images.json" } },
  products: {
    linux: {
      arch: "amd64",
      versions: { 1: { items: { a: { ftype: "disk1.img", path: "a.img", sha256: "0".repeat(64) } } } },
    },
  },
};

Deno.test("every command and every dry run has a case", () => {
  const lines = [...DRIVER_CASES, ...LAB_CASES, ...LOST_HOST_CASES].map(({ line }) => `${line} `);
  for (const [command, { file }] of Object.entries(SCENE_CASES)) {
    const source = Deno.readTextFileSync(new URL(`../../${file}`, import.meta.url));
    if (new RegExp(`checkScene\\(\\s*"${command}"`).test(source)) lines.push(`${command} `);
  }
  const lacking = CATALOGUE.all.filter(({ path, flags }) => {
    const own = lines.filter((line) => line.startsWith(`${path.join(" ")} `));
    const dry = own.filter((line) => line.includes("--dry-run"));
    return own.length === dry.length || (dry.length === 0 && flags?.some(({ name }) => name === "dry-run"));
  });
  assert.deepEqual(lacking.map(({ path }) => path.join(" ")).sort(), Object.keys(EXCEPTIONS).sort());
});

for (const format of DOCUMENT_FORMATS) {
  Deno.test(`-o ${format} prints one document`, async (t) => {
    await using daemon = await SecuredDaemon.start();
    const dir = daemon.root.path;
    const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: dir, VISUAL: "sed -i s/64MiB/96MiB/" };
    const host = (await runInProcess("host list -o template={uuid}", { env })).stdout.trim();
    await using bmc = await RedfishBmc.start([emptyMachine(host)]);
    await using issuer = await OidcIssuer.start();
    await using mirror = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      () => Response.json(STREAMS),
    );
    await Deno.writeTextFile(`${dir}/password`, BMC_PASSWORD);
    const values: Record<string, unknown> = {
      dir,
      host,
      issuer: issuer.url,
      mirror: `http://127.0.0.1:${mirror.addr.port}`,
      bmc: `${bmc.address} --user ${BMC_USER} --fingerprint ${bmc.fingerprint}`,
    };
    const virtx = (line: string) =>
      runInProcess(`${line.replace(/\$(\w+)/g, (_, key) => String(values[key]))} -o ${format}`, { env });
    for (const { line, checks } of DRIVER_CASES) {
      await t.step(line, async () => {
        const document = checkDocument(await virtx(line), format, checks);
        for (const key of ["operation", "backup"]) values[key] = fieldAt(document, `0.${key}`) ?? values[key];
      });
    }

    await t.step("a stream is JSON Lines, or one YAML list", async () => {
      const first = format === "json" ? "" : "0.";
      // The watch ends after its first line, as after Ctrl-C.
      const command = commandNamed("vm watch");
      const { run } = await command.load();
      const once: Runner["run"] = (context, input) => {
        context.printer.terminal.throwIfClosed = () => context.interrupts.abort();
        return run(context, input);
      };
      using _ = replaced(command, "load", () => Promise.resolve({ run: once }));
      checkDocument(await virtx("vm watch web"), format, `${first}name=web`);

      const web = fieldAt(checkDocument(await virtx("vm get web"), format, "uuid"), "uuid");
      using api = new ApiClient({ address: env.VIRTX_API_SERVER });
      let hasEnded = false;
      const tail = virtx("event tail --type operation --count 1").finally(() => hasEnded = true);
      await until("an event", async () => {
        await api.request("POST", `/vms/${web}/modernize`);
        return hasEnded || undefined;
      }, 60_000);
      checkDocument(await tail, format, `${first}type=operation`);
    });
  });

  Deno.test(`a command that prints prose cannot spoil -o ${format}, and fails its case`, async () => {
    const run: Runner["run"] = ({ out }) => {
      out.line("small: deleted");
      return Promise.resolve(0);
    };
    const declared = PRESET_COMMANDS.find(({ path }) => path[1] === "delete") ?? assert.fail();
    using _ = replaced(declared, "load", () => Promise.resolve({ run }));
    const output = await runInProcess(`preset delete small -o ${format}`);
    assert.deepEqual(output, { code: 0, stdout: "[]\n", stderr: "small: deleted\n" });
    assert.throws(() => checkDocument(output, format, "0.name=small"), /no 0.name=small/);
  });
}
