using LogCluster.Core;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace LogCluster.Protocol.Generator.Tests;

/// <summary>Runs the generator for schema texts, like the compiler.</summary>
internal static class GeneratorRun
{
    /// <summary>Has the name of this assembly, which can use the internal types of LogCluster.Protocol.</summary>
    public static CSharpCompilation EmptyCompilation { get; } =
        CSharpCompilation.Create(
            "LogCluster.Libraries.Tests",
            references: ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!)
                .Split(Path.PathSeparator)
                .Where(path => Path.GetFileName(path) is not ("LogCluster.Protocol.Generator.dll" or "LogCluster.Libraries.Tests.dll"))
                .Append(typeof(Uuid).Assembly.Location)
                .Distinct()
                .Select(path => MetadataReference.CreateFromFile(path)),
            options: new CSharpCompilationOptions(
                OutputKind.DynamicallyLinkedLibrary,
                nullableContextOptions: NullableContextOptions.Enable
            )
        );

    public static GeneratorDriver Driver(params SchemaText[] schemas) =>
        CSharpGeneratorDriver.Create(
            [new MessageGenerator().AsSourceGenerator()],
            schemas,
            driverOptions: new GeneratorDriverOptions(IncrementalGeneratorOutputKind.None, trackIncrementalGeneratorSteps: true)
        );

    public static GeneratorRunResult Run(params SchemaText[] schemas) =>
        Driver(schemas).RunGenerators(EmptyCompilation).GetRunResult().Results[0];

    public static Diagnostic SingleFault(string schema)
    {
        var result = Run(new SchemaText("Bad.kmsg", schema));
        Assert.Null(result.Exception);
        return Assert.Single(result.Diagnostics);
    }
}
