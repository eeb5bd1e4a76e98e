// Published commands name this path.
import '../recipes/logs.ts'
