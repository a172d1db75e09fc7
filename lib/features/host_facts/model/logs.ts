// SPDX-License-Identifier: GPL-2.0-or-later
export const DEFAULT_LOG_LINES = 200;
export const MAX_LOG_LINES = 5_000;
