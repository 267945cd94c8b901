using LogCluster.Http;
using LogCluster.WebConsole.Api;
using LogCluster.WebConsole.Sessions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace LogCluster.Server.Tests.Documents;

/// <summary>The programs serve this file, so they need not contain the library that writes it.</summary>
public sealed class ApiReferencePageTests
{
    [Fact]
    public async Task The_OpenAPI_description_is_that_of_the_code()
    {
        var builder = HttpServer.CreateBuilder(ApiJson.Default);
        // openapi-typescript does not support version 3.2.
        builder.Services.Configure<Microsoft.AspNetCore.OpenApi.OpenApiOptions>("v1", options =>
            options.OpenApiVersion = Microsoft.OpenApi.OpenApiSpecVersion.OpenApi3_1
        );
        builder.Services.AddOpenApi(options =>
            options.AddDocumentTransformer(
                (document, _, _) =>
                {
                    document.Info = new()
                    {
                        Title = "LogCluster console",
                        Version = "0.1",
                        Description =
                            "Every call but GET needs the header X-Requested-With. A failure has a status from 400 on, and an Outcome.",
                    };
                    document.Servers = [];
                    return Task.CompletedTask;
                }
            )
        );
        await using var app = builder.Build();
        using var sessions = new SessionTable(access: null!, TimeProvider.System);
        ConsoleApi.Map(app, sessions, settings: null!);
        app.MapOpenApi();
        app.Urls.Add("http://127.0.0.1:0");
        await app.StartAsync();
        using var http = new HttpClient();
        var text = await http.GetStringAsync(new Uri($"{app.Urls.First()}/openapi/v1.json")) + "\n";

        var path = Path.Combine(Repository.Root, "src/programs/LogCluster.WebConsole/openapi.json");
        if (Environment.GetEnvironmentVariable("LOGCLUSTER_UPDATE_SNAPSHOTS") is "1")
            await File.WriteAllTextAsync(path, text);
        Assert.Equal(await File.ReadAllTextAsync(path), text);
    }
}
