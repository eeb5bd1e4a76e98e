// Says which names a zone can have. Every value of a Kubernetes label is a valid name.

export const zonePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/
export const zoneRule = '1 to 63 letters, digits, ., _ or -, beginning with a letter or digit'
