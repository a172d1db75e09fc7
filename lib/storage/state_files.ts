// SPDX-License-Identifier: GPL-2.0-or-later
/** The names of the files with a VM's UEFI variables and TPM state that entries of the trash hold. */
import { VARIABLES_ROOT } from "../model/paths.ts";

/** UEFI variables, and the state of a TPM of either version. */
export const STATE_PARTS = ["uefi", "tpm2", "tpm12"] as const;
export type StatePart = (typeof STATE_PARTS)[number];

export const TPM_PARTS = { "2.0": "tpm2", "1.2": "tpm12" } as const;

const STATE_FILE = new RegExp(`^${VARIABLES_ROOT}/[0-9a-f-]{36}(?:\\.[0-9a-f-]{36}\\.(\\w+))?\\.fd$`);

/**
 * The path of a copy. Directory and extension are those of UEFI variables, and entries of the trash
 * record this path.
 * @param id of the change that makes it
 */
export function copyPath(vm: string, id: string, part: StatePart): string {
  return `${VARIABLES_ROOT}/${vm}.${id}.${part}.fd`;
}

/** Whether a path is that of a copy, which no guest uses. */
export function isStateCopy(path: string): boolean {
  return STATE_FILE.exec(path)?.[1] !== undefined;
}

/** The part in a copy or in a VM's own variables file. Undefined for any other file. */
export function statePartAt(path: string): StatePart | undefined {
  const match = STATE_FILE.exec(path);
  return match ? STATE_PARTS.find((part) => part === (match[1] ?? "uefi")) : undefined;
}

/** Parts as the API names them. */
export function stateNames(parts: readonly (StatePart | undefined)[]): readonly ("variables" | "tpm")[] {
  return [...new Set(parts.flatMap((part) => part ? [part === "uefi" ? "variables" : "tpm"] as const : []))];
}
