// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type CommandOutput, run } from "../../scripts/command.ts";
import { tofuProgram } from "../../scripts/test/opentofu.ts";
import { VIRTXD } from "./program.ts";

export const REQUIRED_PROVIDERS = `terraform {
  required_providers {
    virtx = { source = "virtx/virtx" }
  }
}
`;

/** Terraform would otherwise ask its vendor for a newer version. */
export const TOFU_ENV = {
  CHECKPOINT_DISABLE: "1",
  TF_IN_AUTOMATION: "1",
  TF_INPUT: "0",
  TF_CLI_ARGS: "-no-color",
};

/** A working directory of OpenTofu. Its shell has `tofu` and `virtx`. */
export class Workspace {
  constructor(readonly sh: (line: string) => Promise<CommandOutput>) {}

  /**
   * One on this machine, with the provider installed.
   * @param virtx the command that runs the client
   */
  static async local(
    directory: string,
    server: string,
    virtx: readonly string[] = VIRTXD,
  ): Promise<Workspace> {
    await Deno.mkdir(`${directory}/bin`, { recursive: true });
    await Deno.symlink(await tofuProgram(), `${directory}/bin/tofu`);
    const words = virtx.map((word) => `'${word}'`).join(" ");
    await Deno.writeTextFile(`${directory}/bin/virtx`, `#!/bin/sh\nVIRTX_ARGV0=virtx exec ${words} "$@"\n`, {
      mode: 0o755,
    });
    const env = {
      ...TOFU_ENV,
      HOME: directory,
      PATH: `${directory}/bin:/usr/bin:/bin`,
      DENO_DIR: Deno.env.get("DENO_DIR") ?? "",
      VIRTX_API_SERVER: server,
    };
    const workspace = new Workspace((line) =>
      run(["sh", "-c", line], { cwd: directory, env, clearEnv: true, timeoutMs: 300_000 })
    );
    await workspace.init(REQUIRED_PROVIDERS);
    return workspace;
  }

  async init(configuration: string): Promise<void> {
    await this.write(configuration);
    await this.must("virtx provider install && tofu init");
  }

  async write(text: string, file = "main.tf"): Promise<void> {
    await this.must(`cat > ${file} <<'END_OF_FILE'\n${text}\nEND_OF_FILE`);
  }

  async must(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.sh(line);
    assert.equal(code, 0, `${line}\n${stdout.slice(-3_000)}${stderr}`);
    return stdout;
  }

  /** Returns the errors of a line that must fail, without their line breaks. */
  async fails(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.sh(line);
    assert.equal(code, 1, `${line}\n${stdout}${stderr}`);
    return stderr.replaceAll(/\s+/g, " ");
  }

  /** Returns what was done, such as "update virtx_vm.web". */
  async apply(flags = ""): Promise<string[]> {
    const events = (await this.must(`tofu apply -auto-approve -json ${flags}`)).trim().split("\n").map((
      line,
    ) => JSON.parse(line));
    const differing = events.filter((event) => /still differs/.test(event["@message"]));
    assert.deepEqual(differing, []);
    return events.filter(({ type }) => type === "apply_complete").map(({ hook }) =>
      `${hook.action} ${hook.resource.addr}`
    )
      .filter((done) => !done.startsWith("read ")).sort();
  }

  async assertNoChanges(): Promise<void> {
    assert.doesNotMatch(await this.must("tofu plan -detailed-exitcode"), /Warning/);
  }

  /** The attributes of the resources in the state, by type and name. */
  // deno-lint-ignore no-explicit-any
  async state(): Promise<Record<string, any>> {
    const { resources } = JSON.parse(await this.must("cat terraform.tfstate"));
    // deno-lint-ignore no-explicit-any
    return Object.fromEntries(resources.flatMap(({ mode, type, name, instances }: any) =>
      // deno-lint-ignore no-explicit-any
      instances.map(({ index_key: index, attributes }: any) => [
        `${mode === "data" ? "data." : ""}${type}.${name}${index === undefined ? "" : `[${index}]`}`,
        attributes,
      ])
    ));
  }
}
