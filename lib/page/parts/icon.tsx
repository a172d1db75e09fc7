// SPDX-License-Identifier: GPL-2.0-or-later
/** Lines in a square of 24. */
const PATHS = {
  cluster: "M4 4h7v7H4zM13 4h7v7h-7zM4 13h7v7H4zM13 13h7v7h-7z",
  vm: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  host: "M4 4h16v7H4zM4 13h16v7H4zM8 7.5h.01M8 16.5h.01",
  storage: "M4 6c0-4 16-4 16 0S4 10 4 6v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  archive: "M3 4h18v5H3zM5 9v11h14V9M10 13h4",
  network: "M9 3h6v6H9zM12 9v12M4 21v-7h16v7",
  lock: "M5 11h14v10H5zM8 11V7a4 4 0 018 0v4",
  shield: "M12 3l8 3v6c0 4-3 7.5-8 9-5-1.5-8-5-8-9V6z",
  settings: "M4 7h16M4 17h16M9 4v6M15 14v6",
  operations: "M3 12h4l3-8 4 16 3-8h4",
  search: "M11 4a7 7 0 100 14 7 7 0 000-14zM20 20l-4-4",
  plus: "M12 5v14M5 12h14",
  start: "M7 4.5v15l12-7.5z",
  stop: "M12 3v9M7 6.5a8 8 0 1010 0",
  kill: "M13 3L5 14h6l-1 7 8-11h-6z",
  restart: "M20 12a8 8 0 11-2.7-6L20 8.5M20 3.5v5h-5",
  pause: "M8 5v14M16 5v14",
  migrate: "M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4",
  screen: "M3 4h18v12H3zM8 20h8M12 16v4",
  serial: "M5 7l5 5-5 5M13 18h6",
  edit: "M4 20l1-4L16 5l3 3L8 19zM14 7l3 3",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  snapshot: "M3 7h4l2-3h6l2 3h4v13H3zM12 10a3 3 0 100 6 3 3 0 000-6z",
  tag: "M4 4h8l9 9-8 8-9-9zM8.5 8.5h.01",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  more: "M5 12h.01M12 12h.01M19 12h.01",
  close: "M6 6l12 12M18 6L6 18",
  check: "M5 12.5l4.5 4.5L19 7.5",
  alert: "M12 4l9 16H3zM12 10v4M12 17h.01",
  back: "M19 12H5M11 6l-6 6 6 6",
  chevron: "M9 6l6 6-6 6",
  disc: "M12 3a9 9 0 100 18 9 9 0 000-18zM12 10a2 2 0 100 4 2 2 0 000-4z",
  keys: "M3 6h18v12H3zM7 10h.01M12 10h.01M17 10h.01M8 14h8",
  full: "M4 9V4h5M20 9V4h-5M4 15v5h5M20 15v5h-5",
  book: "M6 3h13v18H6zM10 8h5M10 12h5",
  help: "M12 3a9 9 0 100 18 9 9 0 000-18zM9.5 9.5a2.5 2.5 0 114 2c-1 .7-1.5 1.2-1.5 2.2M12 17h.01",
  leave: "M10 4H5v16h5M10 12h10M16 8l4 4-4 4",
} as const;

export type IconName = keyof typeof PATHS;

/** A decoration. What it means is also said in words. */
export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
