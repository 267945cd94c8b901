using System.Diagnostics;

namespace LogCluster.Harness.Processes;

/// <summary>Runs a client program: writes its input, reads its output, and fails with its error output if the program fails.</summary>
public sealed class Tool(string file, params string[] args)
{
    /// <summary>After this time the program is killed, and the call fails.</summary>
    public TimeSpan TimeLimit { get; init; } = Wait.LongTimeout;

    /// <summary>For a test that must see an error line while the program runs.</summary>
    public Tool WithErrorsInOutput() => new("sh", ["-c", "exec \"$0\" \"$@\" 2>&1", file, .. args]) { TimeLimit = TimeLimit };

    public async Task RunAsync(Func<Stream, Task>? write = null, Func<Stream, Task>? read = null)
    {
        var (exitCode, said) = await EndAsync(write, read ?? DiscardAsync);
        ExpectSuccess(exitCode, said);
    }

    public async Task<string> OutputAsync()
    {
        var (exitCode, output, said) = await TryAsync();
        ExpectSuccess(exitCode, said);
        return output;
    }

    private void ExpectSuccess(int exitCode, string said)
    {
        if (exitCode != 0)
            throw new InvalidOperationException($"{this} ended with exit code {exitCode}: {said}");
    }

    /// <summary>Runs a program that may fail, and returns its exit code and both outputs.</summary>
    public async Task<(int ExitCode, string Output, string Errors)> TryAsync()
    {
        var output = Task.FromResult("");
        var (exitCode, said) = await EndAsync(write: null, stream => output = new StreamReader(stream).ReadToEndAsync());
        return (exitCode, await output, said);
    }

    private async Task<(int ExitCode, string Errors)> EndAsync(Func<Stream, Task>? write, Func<Stream, Task> read)
    {
        var start = new ProcessStartInfo(file, args)
        {
            UseShellExecute = false,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment["JAVA_TOOL_OPTIONS"] = KafkaTools.QuickStart;
        using var process = Start(start);
        using var limit = new CancellationTokenSource(TimeLimit);
        await using var ended = limit.Token.Register(() => process.Kill(entireProcessTree: true));
        var errors = process.StandardError.ReadToEndAsync(CancellationToken.None);
        var reading = read(process.StandardOutput.BaseStream);
        var writing = WriteAsync(process, write);
        var said = await errors;
        await process.WaitForExitAsync(CancellationToken.None);
        if (limit.IsCancellationRequested)
            throw new TimeoutException($"{this} was too slow: {said}");
        // After an error the exit code explains more than a broken pipe.
        if (process.ExitCode == 0)
            await Task.WhenAll(writing, reading);
        return (process.ExitCode, said);
    }

    private static Process Start(ProcessStartInfo start)
    {
        try
        {
            return Process.Start(start)!;
        }
        catch (System.ComponentModel.Win32Exception e)
        {
            throw new InvalidOperationException($"{start.FileName} does not run; make setup-test installs what the tests need.", e);
        }
    }

    private static async Task WriteAsync(Process process, Func<Stream, Task>? write)
    {
        try
        {
            // Also closed after an error, because the program would wait for more input.
            await using var input = process.StandardInput;
            if (write is not null)
                await write(input.BaseStream);
        }
        catch (IOException)
        {
            // The program exited before it read its input. Its exit code says why.
        }
    }

    private static Task DiscardAsync(Stream stream) => stream.CopyToAsync(Stream.Null);

    public override string ToString() => $"{Path.GetFileName(file)} {string.Join(' ', args)}";
}
