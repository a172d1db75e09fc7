// SPDX-License-Identifier: GPL-2.0-or-later
import type { CloudInitName, VmBootOptions } from "../../model/vm.ts";
import { isCompat } from "../core/compat.ts";
import type { Input } from "../core/input.ts";
import { readText } from "./text_input.ts";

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
    const value = await readText(path, { flag: `--${flag}`, isLossy: isCompat(input, "0.1", "0.2") });
    const isYaml = name !== "ci-userdata" || /^\s*#cloud-config\s/i.test(value);
    const { parseCloudYaml } = await import("../../model/definition/cloud_init_yaml.ts");
    const problem = isYaml ? parseCloudYaml(value).problem : formatProblem(value);
    if (problem !== undefined) warn(`--${flag}: cloud-init cannot use ${JSON.stringify(path)}: ${problem}`);
    documents.push({ name, value });
  }
  return documents;
}

function formatProblem(text: string): string | undefined {
  if (text.trim() === "" || FORMATS.test(text) || /mime-version:/i.test(text.slice(0, 4_096))) {
    return undefined;
  }
  return 'its first line must be "#cloud-config", or "#!" for a script';
}
