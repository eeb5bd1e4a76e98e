#!/usr/bin/env node
// The command that npm links as `quorate`. A package can only name a command inside its own folder.
import '../../node/bin/quorate.js'
