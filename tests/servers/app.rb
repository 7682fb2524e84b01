# A Sinatra application. A call's body is the number of seconds that it takes.
require "sinatra"

VERSION = ENV.fetch("VERSION")
set :bind, "0.0.0.0"
set :port, 8080

post "/" do
  sleep request.body.read.to_f
  VERSION
end
