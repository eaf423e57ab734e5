#!/usr/bin/env bash
# Starts Chromium without the popups of its address bar, which cost over a second of CPU time for each window.
# This extends Playwright's list of features, because a second --disable-features would replace it.
# The names are those of Chromium 156. Remove this script when Playwright disables them itself.
exec chromium "${@/#--disable-features=/--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,}"
