// SPDX-License-Identifier: GPL-2.0-or-later
import { killTests } from "./support/kill_tests.ts";

// At the first step, and around the decision. tests/long/storage_kill_test.ts has all of them;
// tests/unit/vm/service_test.ts has failures at each one.
killTests((step) => step === 0);
