// Published commands name this path.
import '../recipes/poison.ts'
