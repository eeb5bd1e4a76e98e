// Runs Kafka's tools one after another in one JVM, so that they keep their compiled code. Each line of input has a
// class name and its arguments, separated by tabs. The tool's output is followed by a line that says END.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;

public class ToolRunner {
  public static void main(String[] unused) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split("\t");
      Object arguments = Arrays.copyOfRange(words, 1, words.length);
      Class.forName(words[0]).getMethod("main", String[].class).invoke(null, arguments);
      System.out.println("END");
    }
  }
}
