// What Redis does for a store, each step at once and by its own clock. A script touches one key, as a
// cluster demands, and may come late or twice: clients queue commands and repeat them after a reconnect.
//
//   owner      names the call that has taken the last lease
//   token      of that lease: microseconds of Redis, so that it rises also after the key was lost
//   until      when the lease ends, in milliseconds; 0 when it was given back
//   signature
//   result     the work is done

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

export type Step = 'claim' | 'renew' | 'release' | 'finish'

export const scripts: Readonly<Record<Step, string>> = {
  // Takes the time at which its caller stops waiting. With 0 it only looks.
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

  // Takes token, signature and result. A lease that has ended, or that Redis has forgotten, is as good
  // as one that lasts while nobody has a later one.
  finish: `${read}
if owner ~= me and token >= tonumber(ARGV[4]) then return {ends > now and 'busy' or 'lost'} end
redis.call('HSET', key, 'owner', me, 'signature', ARGV[5], 'result', ARGV[6])
redis.call('PEXPIRE', key, digits(keep))
return {'kept'}`,
}
