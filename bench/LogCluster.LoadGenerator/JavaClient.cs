using System.Diagnostics;

namespace LogCluster.LoadGenerator;

/// <summary>A single-file Java load program that responds to each input line with one output line. Disposing kills it.</summary>
internal sealed class JavaClient : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("bench-").FullName;
    private readonly string _source;
    private readonly Process _process;

    /// <param name="source">The path of a Java file, relative to the project.</param>
    public JavaClient(string source, string classPath, params string[] arguments)
    {
        _source = source;
        _process = Process.Start(
            new ProcessStartInfo("java", [$"-Duser.home={_home}", "-cp", classPath, PathOf(source), .. arguments])
            {
                UseShellExecute = false,
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            }
        )!;
    }

    public static string PathOf(string source) => Path.Combine(AppContext.BaseDirectory, source);

    public async Task<string> AskAsync(string line)
    {
        await _process.StandardInput.WriteLineAsync(line);
        return await _process.StandardOutput.ReadLineAsync().WaitAsync(Wait.LongTimeout)
            ?? throw new InvalidOperationException($"{_source} failed at \"{line}\". Its error is printed above.");
    }

    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
        Directory.Delete(_home, recursive: true);
    }
}
