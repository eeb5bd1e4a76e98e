// Published commands name this path.
import '../recipes/signup.ts'
