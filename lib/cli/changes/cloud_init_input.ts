// SPDX-License-Identifier: GPL-2.0-or-later
import type { CloudInitName, VmBootOptions, Vmdef } from "../../model/vm.ts";
import type { Input } from "../core/input.ts";
import { readText } from "./text_input.ts";
import { newUserData, USER_DATA_MAX_BYTES } from "../../model/definition/user_data.ts";
import { BODY_MAX_BYTES } from "../../model/limits.ts";
import { VirtxError } from "../../model/error.ts";
import type { Cluster } from "../../client/cluster.ts";

const DOCUMENTS: readonly (readonly [flag: string, name: CloudInitName])[] = [
  ["user-data", "ci-userdata"],
  ["meta-data", "ci-metadata"],
  ["network-config", "ci-networkconfig"],
];

/** The first lines by which cloud-init and cloudbase-init recognise user-data. */
const FORMATS =
  /^\s*(#(!|cloud-config|cloud-boothook|include|part-handler|ps1|# *template: *jinja)|rem cmd|<(powershell|script)>)/i;

/**
 * Reads the cloud-init documents that the flags name.
 * @param warn is told of those that cloud-init would ignore. Other guest software may still use them
 * @throws VirtxError invalid
 */
export async function cloudInitFiles(
  input: Input,
  warn: (text: string) => void,
): Promise<VmBootOptions["cloud_init"]> {
  const documents: { name: CloudInitName; value: string }[] = [];
  for (const [flag, name] of DOCUMENTS) {
    const path = input.string(flag);
    if (path === undefined) continue;
    const value = await readText(path, { flag: `--${flag}` });
    requireAtMost(BODY_MAX_BYTES, value, `--${flag}: ${JSON.stringify(path)}`);
    const problem = await documentProblem(name, value);
    if (problem !== undefined) warn(`--${flag}: cloud-init cannot use ${JSON.stringify(path)}: ${problem}`);
    documents.push({ name, value });
  }
  return documents;
}

/** Reads the user-data for a definition, and warns as {@link cloudInitFiles}. @throws VirtxError invalid */
export async function userDataFile(path: string, warn: (text: string) => void): Promise<string> {
  const text = await readText(path);
  // A generator that has failed must not remove the user-data of a VM.
  if (text.trim() === "") {
    throw new VirtxError("invalid", `The user-data in ${JSON.stringify(path)} is empty`);
  }
  requireAtMost(USER_DATA_MAX_BYTES, text, `The user-data in ${JSON.stringify(path)}`);
  const problem = await documentProblem("ci-userdata", text);
  if (problem !== undefined) warn(`cloud-init cannot use ${JSON.stringify(path)}: ${problem}`);
  return text;
}

/** Puts the VM's placeholder in the place of a document that the VM has already. */
export async function withKnownUserData(
  cluster: Cluster,
  { uuid, def: old }: { readonly uuid: string; readonly def: Vmdef },
  def: Vmdef,
): Promise<Vmdef> {
  const text = newUserData(def);
  if (text === undefined || !old.user_data) return def;
  const { id, sha256 } = await cluster.call("GET /vms/{uuid}/user-data", { uuid });
  const own = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text))).toHex();
  return sha256 === own ? { ...def, user_data: id } : def;
}

/** The server would refuse it too, but only after seconds of parsing here. */
function requireAtMost(maxBytes: number, text: string, what: string): void {
  if (new TextEncoder().encode(text).length <= maxBytes) return;
  throw new VirtxError("invalid", `${what} must have at most ${maxBytes} bytes`);
}

async function documentProblem(name: CloudInitName, text: string): Promise<string | undefined> {
  if (name === "ci-userdata" && !/^\s*#cloud-config\s/i.test(text)) return formatProblem(text);
  return (await import("../../model/definition/cloud_init_yaml.ts")).parseCloudYaml(text).problem;
}

function formatProblem(text: string): string | undefined {
  if (text.trim() === "" || FORMATS.test(text) || /mime-version:/i.test(text.slice(0, 4_096))) {
    return undefined;
  }
  return 'its first line must be "#cloud-config", or "#!" for a script';
}
