// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { writeCredentials } from "../../../../../lib/cli/config/credentials.ts";
import { configPath } from "../../../../../lib/cli/config/paths.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import type { SecuredDaemon } from "../../../../support/secured_daemon.ts";

export const vm = (name: string, more = ""): string =>
  `name: ${name}\nmemory: 64MiB\ndisks: [{size: 1MiB}]\n${more}\n`;
export const stack = (name: string): string => `kind: stack\nname: ${name}\n`;

/** The client, in this process, against a daemon. */
export function applying(daemon: SecuredDaemon) {
  const { root } = daemon;
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: root.path };
  const virtx = async (line: string, expected = 0): Promise<{ stdout: string; stderr: string }> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, expected, `${line}: ${stderr}${stdout}`);
    return { stdout, stderr: stderr.replaceAll(`${root.path}/`, "") };
  };
  const names = async (line: string): Promise<string> =>
    (await virtx(`${line} -o name`)).stdout.trim().replaceAll("\n", " ");
  const apply = async (documents: readonly string[], flags = "", code = 0) => {
    await Deno.writeTextFile(root.at("a.yaml"), documents.join("---\n"));
    const { stdout, stderr } = await virtx(`apply ${root.at("a.yaml")} -o json ${flags}`.trim(), code);
    const steps: Record<string, string>[] = JSON.parse(stdout || "[]");
    return {
      stderr,
      steps,
      done: steps.map(({ action, kind, name }) => `${action} ${kind}/${name}`).join(", "),
    };
  };
  /** Applies twice. Returns what the first run did. */
  const converge = async (documents: readonly string[], flags = ""): Promise<string> => {
    const { done } = await apply(documents, flags);
    assert.deepEqual((await apply(documents, flags)).steps, []);
    return done;
  };
  /** Makes a profile with a new token. */
  const signIn = async (name: string, flags: string): Promise<string> => {
    const token = await names(`token create ${name} --role ${flags}`);
    await virtx(`config set ${name} ${daemon.url}`);
    const config = configPath((name) => name === "HOME" ? root.path : undefined);
    await writeCredentials(config, name, { token, authorities: daemon.authority.certificate }, undefined);
    return token;
  };
  return { virtx, names, apply, converge, signIn };
}
