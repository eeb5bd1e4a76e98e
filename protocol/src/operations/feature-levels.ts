// The feature levels that operations and topic options need. A cluster reaches a level when all its nodes
// support it. node/src/limits/level.ts lists what each level adds to the stored formats.

/** The lowest feature level. It stands for the first release, which predates feature levels. */
export const firstLevel = 1
export const groupsLevel = 3
export const heldLevel = 4
export const backlogLevel = 5
export const groupSettingsLevel = 6
export const accessLevel = 6
export const sendLevel = 6
export const timersLevel = 6
export const backupLevel = 6
export const zonesLevel = 6
export const keptMarksLevel = 7
export const scheduleUsersLevel = 7
export const timerControlLevel = 7
export const searchLevel = 7
export const backupTimeLevel = 7
export const reducedTopicsLevel = 7
export const kafkaLevel = 7
export const sizeLevel = 8
