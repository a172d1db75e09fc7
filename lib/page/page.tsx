// SPDX-License-Identifier: GPL-2.0-or-later
import { render } from "preact";
import { App } from "./app.tsx";
import { followLinks } from "./live/location.ts";
import { connect } from "./live/store.ts";

connect();
followLinks();
render(<App />, document.body);
