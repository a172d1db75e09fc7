// SPDX-License-Identifier: GPL-2.0-or-later

/** Stands in for OwedGuests where no guest outlasts its job. */
export const NOTHING_OWED = {
  open: () => Promise.resolve(),
  of: () => undefined,
  hold: () => new DisposableStack(),
  owe: () => Promise.resolve(false),
  amend: () => Promise.resolve(),
  report: () => {},
  cancel: () => Promise.resolve(),
};
