using System.Text;
using System.Text.Json.Nodes;

namespace LogCluster.Interop.Amqp;

/// <summary>Calls the management API of a node, or of RabbitMQ.</summary>
internal sealed class ApiClient(int port, string login = "guest:guest") : IDisposable
{
    private readonly HttpClient _http = new(new SocketsHttpHandler { UseProxy = false, MaxResponseDrainSize = 0 })
    {
        BaseAddress = new($"http://127.0.0.1:{port}/api/"),
        DefaultRequestHeaders = { Authorization = new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(login))) },
    };

    /// <summary>Makes a call that must get this status, and returns its JSON.</summary>
    /// <param name="call">The method and the path.</param>
    /// <param name="body">A string is sent as it is.</param>
    public async Task<JsonNode?> ExpectAsync(int status, string call, object? body = null, (string Name, string Value)? header = null)
    {
        using var request = new HttpRequestMessage(new(call.Split(' ')[0]), call.Split(' ')[1]);
        request.Content =
            body is null ? null
            : body is string json ? new StringContent(json, Encoding.UTF8, "application/json")
            : JsonContent.Create(body);
        if (header is var (name, value))
            request.Headers.Add(name, value);
        using var response = await _http.SendAsync(request);
        var text = await response.Content.ReadAsStringAsync();
        Assert.True(status == (int)response.StatusCode, $"{call}: {response.StatusCode} {text}");
        return text.Length == 0 ? null : JsonNode.Parse(text);
    }

    /// <summary>Posts a request, and disconnects as soon as its response begins.</summary>
    public async Task AbandonAsync(string path, object body)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = JsonContent.Create(body) };
        using var response = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
        response.EnsureSuccessStatusCode();
    }

    /// <summary>Some fields of an object, or of each one in a list. A semicolon separates the objects.</summary>
    public static string Columns(JsonNode? json, params string[] columns) =>
        json is JsonArray rows
            ? string.Join("; ", rows.Select(row => Columns(row, columns)))
            : string.Join(' ', columns.Select(column => column.Split('.').Aggregate(json, (outer, name) => outer?[name])));

    public async Task<string> ReadAsync(string path, params string[] columns) => Columns(await ExpectAsync(200, $"GET {path}"), columns);

    public Task UntilAsync(string expected, string path, params string[] columns) =>
        Wait.ForAsync(() => ReadAsync(path, columns), seen => seen == expected, goal: $"{path}: {expected}");

    public static object Message(string key, string payload, object? properties = null) =>
        new
        {
            routing_key = key,
            payload,
            payload_encoding = "string",
            properties,
        };

    public static object Get(string ackmode = "ack_requeue_true") =>
        new
        {
            count = 10,
            ackmode,
            encoding = "auto",
        };

    public void Dispose() => _http.Dispose();
}
