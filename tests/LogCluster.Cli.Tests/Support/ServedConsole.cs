using System.Diagnostics;
using System.Text.Json;

namespace LogCluster.Cli.Tests.Support;

/// <summary>A running <c>logctl console</c>, and a client of its API that has logged in. Disposing ends the process.</summary>
internal sealed class ServedConsole(Process process, HttpClient http) : IDisposable
{
    public static async Task<ServedConsole> StartAsync(Logctl logctl, string command = "console")
    {
        var process = logctl.Start(command);
        var line = await process.StandardOutput.ReadLineAsync().WaitAsync(TimeSpan.FromSeconds(90));
        var address = new Uri(line!["The console is at ".Length..]);
        var console = new ServedConsole(
            process,
            new() { BaseAddress = new(address, "/api/"), DefaultRequestHeaders = { { "X-Requested-With", "test" } } }
        );
        await console.CallAsync(HttpMethod.Post, "session", new { user = "", password = address.Fragment[1..] });
        return console;
    }

    public async Task<JsonElement> GetAsync(string path) => JsonElement.Parse(await CallAsync(HttpMethod.Get, path));

    /// <summary>Reads a view, and returns its data.</summary>
    public async Task<JsonElement> ViewAsync(string path) => (await GetAsync(path)).GetProperty("data");

    /// <summary>Makes a call that must succeed, and returns its body.</summary>
    public async Task<string> CallAsync(HttpMethod method, string path, object? body = null)
    {
        var (isSuccess, text) = await SendAsync(method, path, body);
        Assert.True(isSuccess, $"{method} {path}: {text}");
        return text;
    }

    /// <summary>Makes a call that must fail, and returns its sentence.</summary>
    public async Task<string> RefusalAsync(HttpMethod method, string path, object? body = null)
    {
        var (isSuccess, text) = await SendAsync(method, path, body);
        Assert.False(isSuccess, $"{method} {path}: {text}");
        return JsonElement.Parse(text).GetProperty("text").GetString()!;
    }

    public void Dispose()
    {
        http.Dispose();
        process.Kill();
        process.Dispose();
    }

    private async Task<(bool IsSuccess, string Text)> SendAsync(HttpMethod method, string path, object? body)
    {
        using var request = new HttpRequestMessage(method, path) { Content = body is null ? null : JsonContent.Create(body) };
        using var response = await http.SendAsync(request);
        return (response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync());
    }
}
