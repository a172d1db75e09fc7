// SPDX-License-Identifier: GPL-2.0-or-later
/** The throwaway VMs of `cluster test`. */
import { isUuid } from "./uuid.ts";
import type { Vmdef } from "./vm.ts";

/** Records the operation of the test that has created a VM. */
export const TEST_FIELD = "virtx.test";

/** The name of a test's image, with which the names of its VMs begin. */
export function testName(test: string): string {
  return `virtx-test-${test.slice(-8)}`;
}

/** The test that a VM belongs to. Whoever renames such a VM wants to keep it. */
export function testOf({ name, custom }: Pick<Vmdef, "name" | "custom">): string | undefined {
  const test = custom.find((field) => field.name === TEST_FIELD)?.value;
  return test !== undefined && isUuid(test) && name.startsWith(`${testName(test)}-`) ? test : undefined;
}
