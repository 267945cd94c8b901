using System.Diagnostics;
using System.Reflection;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace LogCluster.Interop.Behaviour;

/// <summary>Runs the examples of docs/getting-started/quickstart.md as they are printed there, each on a node of its own.</summary>
[Trait("Category", "Smoke")]
public sealed class GettingStartedTests
{
    [Fact]
    public async Task The_example_in_CSharp_produces_and_consumes()
    {
        await using var broker = await BrokerProcess.StartAsync();
        var program = Compile("global using System;\nglobal using System.Threading.Tasks;\n" + Example("csharp", broker));
        await Task.Run(() => program.EntryPoint!.Invoke(null, [Array.Empty<string>()])).WaitAsync(Wait.DefaultTimeout);
        Assert.Equal(["hello from C#"], StockClient.Values(broker.Bootstrap, "greetings", 1));
    }

    [Fact]
    public async Task The_example_in_JavaScript_produces_and_consumes()
    {
        await using var broker = await BrokerProcess.StartAsync();
        Assert.Equal("hello from JavaScript", await FirstLineAsync("node", "--input-type=module", "-e", Example("javascript", broker)));
    }

    [Fact]
    public async Task The_example_in_Python_produces_and_consumes()
    {
        await using var broker = await BrokerProcess.StartAsync();
        Assert.Equal("hello from Python", await FirstLineAsync("/usr/bin/python3", "-u", "-c", Example("python", broker)));
    }

    private static string Example(string language, BrokerProcess broker)
    {
        var (text, begin) = (File.ReadAllText(Path.Combine(Repository.Root, "docs/getting-started/quickstart.md")), $"```{language}\n");
        var start = text.IndexOf(begin, StringComparison.Ordinal);
        Assert.True(start >= 0, $"the page has no example in {language}");
        start += begin.Length;
        return text[start..text.IndexOf("```", start, StringComparison.Ordinal)]
            .Replace("localhost:9092", broker.Bootstrap, StringComparison.Ordinal);
    }

    private static Assembly Compile(string code)
    {
        var references = ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!)
            .Split(':')
            .Select(path => MetadataReference.CreateFromFile(path));
        var compilation = CSharpCompilation.Create(
            "example",
            [CSharpSyntaxTree.ParseText(code)],
            references,
            new CSharpCompilationOptions(OutputKind.ConsoleApplication)
        );
        using var output = new MemoryStream();
        var result = compilation.Emit(output);
        Assert.True(result.Success, string.Join('\n', result.Diagnostics));
        return Assembly.Load(output.ToArray());
    }

    /// <summary>The examples continue reading, so the program is killed after its first line.</summary>
    private static async Task<string?> FirstLineAsync(string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = Repository.Clients,
            UseShellExecute = false,
            RedirectStandardOutput = true,
        };
        using var process = Process.Start(start)!;
        try
        {
            return await process.StandardOutput.ReadLineAsync().WaitAsync(Wait.DefaultTimeout);
        }
        finally
        {
            process.Kill(entireProcessTree: true);
        }
    }
}
