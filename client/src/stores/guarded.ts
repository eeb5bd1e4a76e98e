// An object of a driver as the user's work gets it: the same in type and behaviour, but each call of a
// method passes a guard.

export type Guard = (method: PropertyKey, given: unknown[], call: () => unknown) => unknown

export function guarded<Target extends object>(target: Target, guard: Guard): Target {
  const proxy: Target = new Proxy(target, {
    get: (_target, key) => {
      // Native getters and methods must see the object itself.
      const value: unknown = Reflect.get(target, key)
      if (typeof value !== 'function' || key === 'constructor') return value
      return (...given: unknown[]): unknown =>
        guard(key, given, () => {
          const result: unknown = value.apply(target, given)
          return result === target ? proxy : result
        })
    },
  })
  return proxy
}
