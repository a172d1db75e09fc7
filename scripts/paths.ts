// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";

/**
 * The directory of the project, without a trailing slash. (A URL's pathname would contain `%20` for a space.)
 */
export const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/\/$/, "");

/** The name of the directory in .lab/cache that has the Debian roots of the stacks. */
export const STACK_ROOTS = "stacks";
