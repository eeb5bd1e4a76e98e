// The Lua scripts of the Redis store. Each step is atomic and uses the clock of Redis. A script
// touches only one key, as Redis Cluster requires. It may arrive late or twice, because clients
// queue commands and repeat them after a reconnect. Each key is a hash with these fields:
//
//   owner      the call that took the last lease
//   token      that lease's fencing token: Redis time in microseconds, so it rises even if the key was lost
//   until      when the lease ends, in milliseconds, or 0 if it was released
//   signature  identifies the input
//   result     present once the work is done

const read = `
local key, me, lease, keep = KEYS[1], ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local owner, token, ends, signature, result =
  unpack(redis.call('HMGET', key, 'owner', 'token', 'until', 'signature', 'result'))
if result then return {owner == me and 'first' or 'done', signature, result} end
token, ends = tonumber(token) or 0, tonumber(ends) or 0
local time = redis.call('TIME')
local micros = time[1] * 1000000 + time[2]
local now = math.floor(micros / 1000)
local function digits(number) return string.format('%.0f', number) end
local function hold()
  redis.call('HSET', key, 'owner', me, 'token', digits(token), 'until', digits(now + lease))
  redis.call('PEXPIRE', key, digits(lease + keep))
  return {'leased', digits(token)}
end`

export type ScriptName = 'claim' | 'renew' | 'release' | 'finish'

export const scripts: Readonly<Record<ScriptName, string>> = {
  // Takes the lease. ARGV[4] is the Redis time at which the caller stops waiting. With 0, the script
  // only reads the state.
  claim: `${read}
if owner ~= me and ends > now then return {'busy'} end
if now >= tonumber(ARGV[4]) or (owner == me and ends == 0) then return {'free', digits(now)} end
if owner ~= me then token = math.max(token + 1, micros) end
return hold()`,

  renew: `${read}
if owner ~= me or ends == 0 then return {'lost'} end
return hold()`,

  release: `${read}
if owner == me then redis.call('HSET', key, 'until', 0) end
return {'lost'}`,

  // Stores the result. ARGV[4] to ARGV[6] are the token, the signature and the result. The result is accepted
  // even if the lease has expired or Redis has lost it, unless another call has taken a newer lease.
  finish: `${read}
if owner ~= me and token >= tonumber(ARGV[4]) then return {ends > now and 'busy' or 'lost'} end
redis.call('HSET', key, 'owner', me, 'signature', ARGV[5], 'result', ARGV[6])
redis.call('PEXPIRE', key, digits(keep))
return {'kept'}`,
}
