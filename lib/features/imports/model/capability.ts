// SPDX-License-Identifier: GPL-2.0-or-later
/** Hosts without it know neither live imports nor import plans. */
export const IMPORTS_CAPABILITY = "imports";
