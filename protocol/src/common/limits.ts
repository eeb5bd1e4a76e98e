// The limits on what a client or a node may put into one message. The limits of queues and buffers are in the node
// and client packages.

/**
 * The maximum size of a NATS payload, including headers. A node announces it as `max_payload` in INFO, and it is
 * the default of NATS servers and clients. Exceeding it gives QUORATE_PAYLOAD_TOO_LARGE.
 */
export const maxPayloadBytes: number = 1024 * 1024

/**
 * The maximum size of an encoded record batch. It is 64 KiB below `maxPayloadBytes`, so that a batch always fits
 * into one message together with its entry, frame and request headers. Exceeding it gives QUORATE_BATCH_TOO_LARGE,
 * or QUORATE_RECORD_TOO_LARGE for a single record.
 */
export const maxBatchBytes: number = 960 * 1024

/** The room for the extra headers of a dead letter. */
const letterHeadersBytes = 4 * 1024

/** The maximum size of a batch in `$dlq.<group>` that every version of the client and the node can read. */
export const maxLetterBatchBytes: number = maxBatchBytes + letterHeadersBytes

/** The maximum size of a batch from a Kafka producer. It is the default of Kafka's `message.max.bytes`. */
export const maxKafkaBatchBytes: number = 1_048_588

/**
 * The highest value of the topic option `maxMessageBytes`. It leaves room for the key and the headers of a record whose
 * value has 16 MiB.
 */
export const maxLargeBatchBytes: number = 17 * 1024 * 1024

/**
 * The maximum size of a stored batch at feature level 7, which only the dead letter of a Kafka producer's record
 * reaches. A batch above this size is called large.
 */
export const maxStoredBatchBytes: number = maxKafkaBatchBytes + letterHeadersBytes

/** The maximum size of any stored batch. Only the dead letter of a large record can reach it. */
export const maxStoredLargeBytes: number = maxLargeBatchBytes + letterHeadersBytes

/**
 * The maximum size of a message that carries stored batches, unless one of them is large: a frame between nodes, or a
 * reply to a client that has announced feature level 7. Older clients get at most `maxPayloadBytes`.
 */
export const maxFrameBytes: number = 1152 * 1024

/**
 * The maximum size of a message that carries a large batch: a frame between nodes, or a request or reply of a client
 * that has announced feature level 8.
 */
export const maxLargeFrameBytes: number = maxLargeBatchBytes + maxFrameBytes

/**
 * The maximum number of records in one batch. It matters only for compressed batches, because the limits on
 * size already keep an uncompressed batch below this number. Exceeding the limit gives QUORATE_BATCH_TOO_LARGE.
 */
export const maxBatchRecords: number = 200_000

/**
 * The maximum size of a batch's records after decompression, which `maxBatchBytes` does not limit. Exceeding it
 * gives QUORATE_CORRUPT_BATCH.
 */
export const maxDecompressedBytes: number = 64 * 1024 * 1024

/** The maximum length of a NATS control line, without its line ending. This is the default of nats-server. */
export const maxControlLineBytes: number = 4096

/** The maximum number of headers in a decoded message. Exceeding it gives QUORATE_INVALID_REQUEST. */
export const maxHeaders: number = 1000

/** The maximum length of a topic name, in characters. Exceeding it gives QUORATE_INVALID_TOPIC. */
export const maxTopicNameLength: number = 200

/** The maximum number of batches in one write request. `maxPayloadBytes` limits their total size. */
export const maxWriteItems: number = 65_535

/** The maximum length of an error detail in a binary reply, in characters. Longer details are truncated. */
export const maxDetailLength: number = 1024
